// The windows of one key on a time line.
import {useLayoutEffect, useRef, useState} from 'preact/hooks'
import {show} from './api.js'
import {html, moment, span, time} from './parts.js'

const height = 190, top = 22, bottom = 42, left = 56, right = 34

// numbersOf gives the numbers in a value by their paths. That of a plain number is "value".
const numbersOf = (value, path) => typeof value === 'number' || typeof value === 'bigint' ? [[path ?? 'value', Number(value)]]
  : value && typeof value === 'object' ? Object.entries(value).slice(0, 50).flatMap(([name, v]) => numbersOf(v, path ? `${path}.${name}` : name)) : []

const short = n => n.toLocaleString('en', Math.abs(n) >= 1e5 ? {notation: 'compact', maximumSignificantDigits: 3} : {maximumSignificantDigits: 5})

// multiples gives the multiples of a step between two numbers, counted from an origin.
const multiples = (step, from, to, origin = 0) => {
  const first = Math.ceil((from - origin) / step)
  return Array.from({length: Math.max(0, Math.floor((to - origin) / step) - first + 1)}, (_, i) => origin + (first + i) * step || 0)
}

// round gives the lowest number of 1, 2, 5, 10 and so on that is not below n.
const round = n => [1, 2, 5, 10].map(m => m * 10 ** Math.floor(Math.log10(n))).find(step => step >= n)

const day = 86400000
const clockSteps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200].map(s => s * 1000)

// timeTicks gives at most about n round times, each with its label.
const timeTicks = (from, to, n) => {
  const least = (to - from) / n
  const step = least < 500 ? round(Math.max(1, least)) : clockSteps.find(s => s >= least) ?? round(Math.max(1, least / day)) * day
  const [start, end] = step < 1000 ? [14, 23] : step < 60000 ? [11, 19] : step >= day ? [0, 10] : to - from > day ? [5, 16] : [11, 16]
  return multiples(step, from, to, new Date(from).getTimezoneOffset() * 60000).map(at => [at, time(at).slice(start, end)])
}

const useWidth = () => {
  const frame = useRef()
  const [width, set] = useState(600)
  useLayoutEffect(() => {
    const sized = new ResizeObserver(([entry]) => set(entry.contentRect.width))
    sized.observe(frame.current)
    return () => sized.disconnect()
  }, [])
  return [frame, width]
}

// TimeLine draws rows as bars, as high as a number in their values. closing gives the state of a row's window.
export const TimeLine = ({rows, closing, partial}) => {
  const [frame, width] = useWidth()
  const [chosen, choose] = useState()
  const bars = rows.map(r => ({...r.window, value: r.value, numbers: new Map(numbersOf(r.value)), ...closing?.(r)})).sort((a, b) => a.start - b.start)
  const fields = [...new Set(bars.flatMap(b => [...b.numbers.keys()]))]
  const field = fields.includes(chosen) ? chosen : fields[0]
  const values = bars.map(b => field === undefined ? 1 : b.numbers.get(field))
  const known = values.filter(v => v !== undefined)
  const low = Math.min(0, ...known), high = Math.max(0, ...known) || (low < 0 ? 0 : 1)
  const first = bars[0].start, last = Math.max(...bars.map(b => Math.max(b.end, b.start + 1)))
  const margin = Math.max((last - first) * (bars.length === 1 ? 0.5 : 0.02), 1), from = first - margin, to = last + margin
  const x = at => left + (width - left - right) * (at - from) / (to - from), y = v => top + (height - top - bottom) * (high - v) / (high - low)
  const step = Math.max(round((high - low) / 4), known.every(Number.isInteger) ? 1 : 0)
  const overlap = bars.some((b, i) => bars[i + 1]?.start < b.end)
  const {watermark} = bars[0]
  const notes = [
    field === undefined && 'The values have no number, so the bars show only when the windows are.',
    bars.some(b => b.open) && 'An outlined bar is open.', closing && bars.some(b => b.open === undefined) && 'A grey bar may be open or closed.',
    overlap && 'The windows overlap, so each bar ends where the next begins.', partial && 'Only the rows of the table are drawn: there are more.',
  ].filter(Boolean)
  return html`<div class="sheet timeline" ref=${frame}>
    ${fields.length > 1 && html`<label class="quiet">Bars show <select name="field" onChange=${e => choose(e.target.value)}>
      ${fields.map(f => html`<option key=${f} value=${f} selected=${f === field}>${f}</option>`)}</select></label>`}
    <svg class="bars" height=${height} role="img" aria-label=${`${field ?? 'Windows'} of key ${show(rows[0].key)}, ${span(first, last)}`}>
      ${field !== undefined && multiples(step, low, high).map(v => html`<g key=${v} class="y">
        <line x1=${left} x2=${width - right} y1=${y(v)} y2=${y(v)} /><text x=${left - 6} y=${y(v) + 4}>${short(v)}</text></g>`)}
      ${timeTicks(from, to, Math.max(2, (width - left) / 110)).map(([at, label]) => html`<g key=${at} class="x">
        <line x1=${x(at)} x2=${x(at)} y1=${top} y2=${height - bottom + 5} /><text x=${x(at)} y=${height - bottom + 18}>${label}</text></g>`)}
      ${bars.map((b, i) => {
        const v = values[i], wide = Math.max(2, x(Math.min(b.end, bars[i + 1]?.start ?? b.end)) - x(b.start) - 1)
        if (v === undefined) return null
        return html`<g key=${`${b.start} ${b.end} ${i}`} class=${`bar ${b.open ? 'open' : closing && b.open === undefined ? 'unknown' : ''}`}>
          <rect x=${x(b.start)} y=${y(Math.max(v, 0))} width=${wide} height=${Math.max(1, Math.abs(y(v) - y(0)))}><title>${span(b.start, b.end)}: ${show(b.value)}</title></rect>
          ${field !== undefined && (wide > 7 * short(v).length || bars.length < 4) && html`<text x=${x(b.start) + wide / 2} y=${y(Math.max(v, 0)) - 5}>${short(v)}</text>`}</g>`
      })}
      ${watermark >= from && watermark <= to && html`<line class="watermark" x1=${x(watermark)} x2=${x(watermark)} y1=${top} y2=${height - bottom + 5} />`}
      <text x=${width / 2} y=${height - 4}>${span(first, last)}</text>
    </svg>
    <p class="quiet">${notes.join(' ')} ${watermark !== undefined && `The event time of this key's task is ${moment(watermark)}${watermark >= from && watermark <= to ? ', at the dashed line' : ''}.`}</p>
  </div>`
}
