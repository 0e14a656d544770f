// What several pages are made of.
import {h} from 'preact'
import {useState} from 'preact/hooks'
import htm from 'htm'
import {show, write} from './api.js'

export const html = htm.bind(h)

export const number = n => n == null ? '–' : n.toLocaleString('en', {maximumFractionDigits: n < 10 && n % 1 ? 1 : 0})

export const bytes = n => {
  if (n == null) return '–'
  const i = n < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(n) / 10))
  return `${number(n / 1024 ** i)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][i]}`
}

// time writes ms since the Unix epoch in the time zone of the browser.
export const time = ms => {
  const date = new Date(Number(ms))
  if (isNaN(date)) return String(ms)
  const two = n => String(n).padStart(2, '0')
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}.${String(date.getMilliseconds()).padStart(3, '0')}`
}

// moment is time without ms that are 0.
export const moment = ms => time(ms).replace(/\.000$/, '')

// age writes a number of ms in the largest unit of which it has two.
export const age = ms => {
  const [unit, n] = [['day', 86400000], ['hour', 3600000], ['minute', 60000]].find(([, n]) => ms >= 2 * n) ?? ['second', 1000]
  return counted(Math.floor(ms / n), unit)
}

// span writes two times, the day of the second only if it is another one.
export const span = (from, to) => {
  const [a, b] = [moment(from), moment(to)]
  return `${a} – ${a.slice(0, 11) === b.slice(0, 11) ? b.slice(11) : b}`
}

// duration writes a number of ms in the largest unit that is whole.
export const duration = ms => {
  for (const [unit, n] of [['day', 86400000], ['hour', 3600000], ['minute', 60000], ['second', 1000]]) {
    if (ms >= n && ms % n === 0) return counted(ms / n, unit)
  }
  return `${number(ms)} ms`
}

// counted is a number with what it counts.
export const counted = (n, one) => `${number(n)} ${one}${n === 1 ? '' : 's'}`

// rate is by how much a count has grown per second; undefined: it is not known.
export const rate = (now, before, seconds) => before === undefined || !(seconds > 0) || now < before ? undefined : (now - before) / seconds

export const Failure = ({error}) => error && html`<p class="bad" role="alert">${error.message}</p>`

// A Table has columns: a title, a function that gives the cell of an item, and a class.
export const Table = ({columns, items, keyOf, none = 'There are none.', label}) => items.length === 0
  ? html`<p class="quiet">${none}</p>`
  : html`<div class="wide" tabindex="0" role="region" aria-label=${label}><table>
      <thead><tr>${columns.map(([title, , kind]) => html`<th scope="col" class=${kind}>${title}</th>`)}</tr></thead>
      <tbody>${items.map(item => html`<tr key=${keyOf(item)} class=${item.new && 'new'}>${columns.map(([title, cell, kind]) => html`<td class=${kind} data-title=${title}><div>${cell(item)}</div></td>`)}</tr>`)}</tbody>
    </table></div>`

// Figures have a name, a value, a class, and a note that says what the value lacks.
export const Figures = ({of}) => html`<div class="figures">${of.map(([name, value, kind, note]) =>
  html`<div key=${name}><span>${name}</span><b class=${kind}>${value}</b>${note && html`<small class="warn">${note}</small>`}</div>`)}</div>`

const long = 300

// Value shows a value as text. One that is long is opened by its button.
export const Value = ({of}) => {
  const [open, set] = useState(false)
  const text = show(of)
  if (text === '') return html`<span class="quiet">(empty)</span>`
  if (text.length <= (typeof of === 'object' ? 80 : long)) return typeof of === 'string' ? text : html`<span class="mono">${text}</span>`
  return html`<${Toggle} open=${open} set=${set} />${open ? html`<pre>${typeof of === 'string' ? of : write(of, 2)}</pre>` : html` <span class="mono">${text.length > long ? `${text.slice(0, long)}…` : text}</span>`}`
}

const Toggle = ({open, set}) => html`<button type="button" aria-expanded=${String(open)} aria-label=${open ? 'Show less' : 'Show all'} onClick=${() => set(!open)}>${open ? '−' : '+'}</button>`

export const Field = ({label, ...rest}) => html`<label>${label}<input ...${rest} /></label>`

// submitted gives the fields of a form as an object.
export const submitted = event => {
  event.preventDefault()
  return Object.fromEntries(new FormData(event.currentTarget))
}
