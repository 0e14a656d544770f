// What keeps the figures and rows of an application from being whole and current.
import {counted, html, number} from './parts.js'

export const sum = (all, of) => all.reduce((n, x) => n + of(x), 0)

export const nameOf = i => i.address || i.instance || 'this instance'

// lag writes a lag, which may be only a lower bound.
export const lag = (n, unknown) => !unknown ? number(n) : n > 0 ? `≥ ${number(n)}` : 'not known'

// Trouble lists the problems of an overview.
export const Trouble = ({overview, children}) => {
  if (!overview) return null
  const {orphans} = overview
  const waiting = sum(orphans, t => t.lag), unknown = orphans.some(t => t.lagUnknown)
  const problems = [
    orphans.length > 0 && `${counted(orphans.length, 'task')} ${orphans.length === 1 ? 'has' : 'have'} no live owner. Lag since the last commit: ${lag(waiting, unknown)}.`,
    ...overview.silent.map(s => `${s.address || s.instance || 'An instance'} does not respond: ${s.error}`),
    overview.lagError && `The lag is incomplete, because ${overview.lagError}`,
    ...overview.instances.map(i => i.error ? `${nameOf(i)} has failed: ${i.error}` : i.stall ? `${nameOf(i)} is stalled: ${i.stall}`
      : i.paused ? `${nameOf(i)} is paused.` : i.state !== 'running' && `${nameOf(i)} is ${i.state}.`),
  ].filter(Boolean)
  return problems.length > 0 && html`<div class="trouble" role="status">${children}<ul>${problems.map(p => html`<li key=${p}>${p}</li>`)}</ul></div>`
}
