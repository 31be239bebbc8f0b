// Helpers for dialogs whose code is loaded on demand.

import { LoaderCircle } from 'lucide-react';
import { type ComponentType, type ReactNode, Suspense, useEffect, useState } from 'react';
import { createLazyComponent, type LazyComponent, usePreload } from '../lib/lazy-component';

/** The delay before the loading indicator appears, so that fast loads do not flash it. */
const INDICATOR_DELAY_MS = 400;

/**
 * Creates a lazy component that a click opens. It has its own Suspense boundary, which shows a loading indicator until
 * the code arrives.
 */
export const createLazyDialog = <Props extends object>(
  load: () => Promise<ComponentType<Props>>,
): LazyComponent<Props> => {
  const { Component: Dialog, ...rest } = createLazyComponent(load);
  return {
    ...rest,
    // biome-ignore lint/correctness/noComponentHookFactories: like `lazy`, this runs once per dialog at module load
    Component: (props: Props) => (
      <LoadingBoundary>
        <Dialog {...props} />
      </LoadingBoundary>
    ),
  };
};

/** Preloads the code of the dialogs shortly after mounting, so that they open without delay. */
export const usePreloadDialogs = (...dialogs: readonly Pick<LazyComponent<never>, 'preload'>[]): void => {
  const [all] = useState(() => ({ preload: () => void Promise.all(dialogs.map(({ preload }) => preload())) }));
  usePreload(all);
};

/**
 * A Suspense boundary with a loading indicator. Mount it together with the lazy component: during a transition, React
 * keeps the old content of an already mounted boundary and does not show its fallback.
 */
export const LoadingBoundary = ({ children }: { readonly children: ReactNode }) => (
  <Suspense fallback={<LoadingIndicator />}>{children}</Suspense>
);

const LoadingIndicator = () => {
  const [isVisible, setIsVisible] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setIsVisible(true), INDICATOR_DELAY_MS);
    return () => clearTimeout(timer);
  }, []);
  return (
    <div role="status" className="pointer-events-none fixed inset-x-0 bottom-6 z-50 flex justify-center px-4">
      {isVisible && (
        <p className="flex items-center gap-2 rounded-lg border border-line bg-raised px-4 py-2.5 font-medium shadow-panel">
          <LoaderCircle aria-hidden className="size-4 shrink-0 text-accent motion-safe:animate-spin" />
          Loading…
        </p>
      )}
    </div>
  );
};
