import { useCallback, useSyncExternalStore } from 'react';

/** Matches screens below Tailwind's `sm` breakpoint, where tables are shown as cards. */
export const NARROW_SCREEN = '(width < 40rem)';

/** Returns true while the media query matches. Returns false in the statically exported HTML. */
export const useMediaQuery = (query: string): boolean => {
  const subscribe = useCallback(
    (listener: () => void) => {
      const list = matchMedia(query);
      list.addEventListener('change', listener);
      return () => list.removeEventListener('change', listener);
    },
    [query],
  );
  return useSyncExternalStore(
    subscribe,
    () => matchMedia(query).matches,
    () => false,
  );
};
