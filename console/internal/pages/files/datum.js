// A key, value or header of a record. The server sends its exact text, which is never parsed: that would change numbers.
import {useState} from 'preact/hooks'
import {html} from './parts.js'

const long = 300

const isJSON = text => {
  try {
    return typeof JSON.parse(text) === 'object' && text.trim() !== 'null'
  } catch {
    return false
  }
}

// indented lays valid JSON out, and changes nothing but its white space.
const indented = text => {
  let depth = 0
  const line = () => `\n${'  '.repeat(Math.min(depth, 40))}`
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, token => {
    if (token === '{' || token === '[') return depth++, token + line()
    if (token === '}' || token === ']') return depth--, line() + token
    return token === ',' ? `,${line()}` : token === ':' ? ': ' : token.trim()
  })
}

// Datum shows a text. A long one is opened by its button. none names the absence of a text.
export const Datum = ({text, none}) => {
  const [open, set] = useState(false)
  if (text === null || text === '') return html`<i class="quiet">${text === null ? none : 'empty'}</i>`
  const json = isJSON(text)
  if (text.length <= (json ? 80 : long)) return html`<span class=${json ? 'mono' : null}>${text}</span>`
  return html`<button type="button" aria-expanded=${String(open)} aria-label=${open ? 'Show less' : 'Show all'} onClick=${() => set(!open)}>${open ? '−' : '+'}</button>${open
    ? html`<pre>${json ? indented(text) : text}</pre>`
    : html` <span class="mono">${text.length > long ? `${text.slice(0, long)}…` : text}</span>`}`
}
