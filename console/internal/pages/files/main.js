// The frame of all pages. The part of the address behind # says which one is shown: #/topics/NAME.
import {render} from 'preact'
import {useEffect, useState} from 'preact/hooks'
import {usePoll} from './api.js'
import {Failure, html} from './parts.js'
import {Access} from './access.js'
import {Application} from './application.js'
import {Charts} from './charts.js'
import {Cluster} from './cluster.js'
import {Connectors} from './connectors.js'
import {DeadLetters} from './letters.js'
import {Groups} from './groups.js'
import {Schemas} from './schemas.js'
import {SQL} from './sql.js'
import {Stores} from './stores.js'
import {Topics} from './topics.js'
import {Trace} from './trace.js'
import {Transactions} from './transactions.js'

const pages = [
  ['app', 'Application', Application, true],
  ['stores', 'Stores', Stores, true],
  ['trace', 'Trace', Trace, true],
  ['charts', 'Last hour', Charts, true],
  ['letters', 'Dead letters', DeadLetters, true],
  ['sql', 'SQL', SQL],
  ['topics', 'Topics', Topics],
  ['groups', 'Groups', Groups],
  ['transactions', 'Transactions', Transactions],
  ['cluster', 'Cluster', Cluster],
  ['connectors', 'Connectors', Connectors],
  ['schemas', 'Schemas', Schemas],
  ['access', 'Access', Access],
]

const place = () => location.hash.replace(/^#\/?/, '').split('/').map(decodeURIComponent)

const usePlace = () => {
  const [at, set] = useState(place)
  useEffect(() => {
    const move = () => set(place())
    addEventListener('hashchange', move)
    return () => removeEventListener('hashchange', move)
  }, [])
  return at
}

const themes = ['auto', 'light', 'dark']

const Theme = () => {
  const [theme, set] = useState(localStorage.getItem('millrace-theme') ?? 'auto')
  useEffect(() => {
    document.documentElement.dataset.theme = theme
    localStorage.setItem('millrace-theme', theme)
  }, [theme])
  return html`<button type="button" onClick=${() => set(themes[(themes.indexOf(theme) + 1) % 3])}>Theme: ${theme}</button>`
}

const Console = () => {
  const [name, ...rest] = usePlace()
  const {data, error} = usePoll('./api/topology')
  const alone = data?.subTopologies.length === 0 // a cluster without an application
  const shown = pages.filter(([, , , application]) => !alone || !application).filter(([id]) => id !== 'sql' || data?.sql)
  const page = shown.find(([id]) => id === name) ?? shown[0]
  const app = data?.application || 'Millrace'
  useEffect(() => { document.title = `${page[1]} · ${app}` }, [page[1], app])
  useEffect(() => { document.querySelector('nav a[aria-current]')?.scrollIntoView({block: 'nearest', inline: 'nearest'}) }, [page[0], !data])
  if (!data) return html`<main><${Failure} error=${error} /></main>`
  const Page = page[2]
  return html`
    <a class="skip" href="#content" onClick=${e => { e.preventDefault(); document.getElementById('content').focus() }}>Skip to content</a>
    <header>
      <a class="name" href="#/"><img src="./files/icon.svg" alt="" />${app}</a>
      <nav aria-label="Pages">${shown.map(([id, title]) => html`<a key=${id} href=${`#/${id}`} aria-current=${id === page[0] ? 'page' : null}>${title}</a>`)}</nav>
      <${Theme} />
    </header>
    <main id="content" tabindex="-1"><${Page} key=${page[0]} topology=${data} place=${rest} /></main>`
}

render(html`<${Console} />`, document.getElementById('console'))
