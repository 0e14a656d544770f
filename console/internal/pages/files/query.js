// The parameters of a page, which follow its path in the address: #/topics/NAME?key=K.
import {useEffect, useMemo, useState} from 'preact/hooks'
import {address} from './api.js'

const parts = () => {
  const at = location.hash.indexOf('?')
  return at < 0 ? [location.hash || '#/', ''] : [location.hash.slice(0, at), location.hash.slice(at + 1)]
}

// useQuery gives the parameters, and a function that sets them. With replace, that function adds no entry to the history.
export const useQuery = () => {
  const [text, set] = useState(parts()[1])
  useEffect(() => {
    const move = () => set(parts()[1])
    addEventListener('hashchange', move)
    move()
    return () => removeEventListener('hashchange', move)
  }, [])
  const go = (parameters, replace) => {
    const to = address(parts()[0], parameters)
    if (replace) history.replaceState(null, '', to)
    else location.hash = to
    set(parts()[1])
  }
  return [useMemo(() => Object.fromEntries(new URLSearchParams(text)), [text]), go]
}

// useSearch gives the text of a list's search field, and a function that sets it.
export const useSearch = () => {
  const [{search = ''}, go] = useQuery()
  return [search, text => go({search: text}, true)]
}

// redirect replaces the path in the address, and keeps the parameters.
export const redirect = path => location.replace(parts()[1] ? `${path}?${parts()[1]}` : path)
