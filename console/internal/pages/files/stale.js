// Which data on the page is out of date. usePoll reports it, and the frame of all pages shows it.
import {useEffect, useState} from 'preact/hooks'

const polls = new Map() // for each poll whose data is out of date, when that data arrived
const changes = new EventTarget()

// setStale notes that a poll shows old data, which arrived at a time. Without a time, its data is current or gone.
export const setStale = (poll, at) => {
  if (polls.get(poll) === at) return
  if (at === undefined) polls.delete(poll)
  else polls.set(poll, at)
  changes.dispatchEvent(new Event('change'))
}

const oldest = () => polls.size ? Math.min(...polls.values()) : undefined

// useStale gives the time of the oldest data that is out of date; undefined: all is current.
export const useStale = () => {
  const [at, set] = useState(oldest)
  useEffect(() => {
    const change = () => set(oldest())
    changes.addEventListener('change', change)
    change()
    return () => changes.removeEventListener('change', change)
  }, [])
  return at
}
