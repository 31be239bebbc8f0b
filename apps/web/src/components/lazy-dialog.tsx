'use client';

import { LoaderCircle } from 'lucide-react';
import { type ComponentType, type ReactNode, Suspense, useEffect, useState } from 'react';
import { createLazyPart, type LazyPart, usePreload } from '../lib/lazy-part';

/** A part that is there sooner needs no word. */
const QUIET_MS = 400;

/** A lazy part that a click opens: says that the click was taken for as long as its code is on its way. It needs no boundary around it. */
export const createLazyDialog = <Props extends object>(load: () => Promise<ComponentType<Props>>): LazyPart<Props> => {
  const { Part: Dialog, ...rest } = createLazyPart(load);
  return {
    ...rest,
    // biome-ignore lint/correctness/noComponentHookFactories: as `lazy` does, called once for each dialog when its module is read
    Part: (props: Props) => (
      <ClickBoundary>
        <Dialog {...props} />
      </ClickBoundary>
    ),
  };
};

/** Fetches the code of these once the page stands, so that a click finds it there. */
export const usePreloadDialogs = (...dialogs: readonly Pick<LazyPart<never>, 'preload'>[]): void => {
  const [all] = useState(() => ({ preload: () => void Promise.all(dialogs.map(({ preload }) => preload())) }));
  usePreload(all);
};

/** The same around a lazy part. Only a boundary that comes with its part has a say: what is on show already stays as it was until the code is there. */
export const ClickBoundary = ({ children }: { readonly children: ReactNode }) => (
  <Suspense fallback={<OnItsWay />}>{children}</Suspense>
);

const OnItsWay = () => {
  const [isLate, setIsLate] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setIsLate(true), QUIET_MS);
    return () => clearTimeout(timer);
  }, []);
  return (
    <div role="status" className="pointer-events-none fixed inset-x-0 bottom-6 z-50 flex justify-center px-4">
      {isLate && (
        <p className="flex items-center gap-2 rounded-lg border border-line bg-raised px-4 py-2.5 font-medium shadow-panel">
          <LoaderCircle aria-hidden className="size-4 shrink-0 text-accent motion-safe:animate-spin" />
          Loading…
        </p>
      )}
    </div>
  );
};
