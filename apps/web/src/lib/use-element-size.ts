import { type RefCallback, useCallback, useState } from 'react';

export type Size = { readonly width: number; readonly height: number };

/**
 * Tracks the inner size of an element in CSS pixels. Returns a ref to attach to the element, and the size, which is
 * null until it has been measured.
 */
export const useElementSize = (): readonly [RefCallback<HTMLElement>, Size | null] => {
  const [size, setSize] = useState<Size | null>(null);
  const ref = useCallback((element: HTMLElement | null) => {
    if (!element) return;
    const observer = new ResizeObserver(() => setSize({ width: element.clientWidth, height: element.clientHeight }));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [ref, size];
};
