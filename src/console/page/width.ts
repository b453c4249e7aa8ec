import { useLayoutEffect, useRef, useState } from 'preact/hooks'

/** The width of an element in pixels, for drawings that fill it. Give the returned ref to the element. */
export function useWidth<Box extends HTMLElement = HTMLDivElement>() {
  const ref = useRef<Box>(null)
  const [width, setWidth] = useState(0)
  useLayoutEffect(() => {
    const box = ref.current!
    const observer = new ResizeObserver(() => setWidth(box.clientWidth))
    observer.observe(box)
    setWidth(box.clientWidth)
    return () => observer.disconnect()
  }, [])
  return [ref, width] as const
}
