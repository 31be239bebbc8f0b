// Code splitting with failover. A lazy component loads its code from another replica if the replica that served the
// page does not respond.

import { platformPorts } from '@quorate/client/ports';
import { type ComponentType, type LazyExoticComponent, lazy, startTransition, useEffect, useState } from 'react';
import { listRequestedScripts, loadScriptsFromAnyReplica } from './chunk-failover';

/** A component whose code may be loaded on demand. */
export type LazyComponent<Props> = {
  readonly Component: ComponentType<Props> | LazyExoticComponent<ComponentType<Props>>;
  readonly preload: () => Promise<void>;
  /** Returns true once the component's code has been loaded. */
  readonly isLoaded: () => boolean;
};

/** Creates a component whose code is not needed for the first paint. Render `Component` inside a Suspense boundary. */
export const createLazyComponent = <Props>(load: () => Promise<ComponentType<Props>>): LazyComponent<Props> => {
  let isLoaded = false;
  const loadComponent = async (): Promise<ComponentType<Props>> => {
    const component = await loadWithFailover(load);
    isLoaded = true;
    return component;
  };
  return {
    Component: lazy(async () => ({ default: await loadComponent() })),
    // Ignore errors here. If the module throws, it throws again when the component is rendered.
    preload: async () => void (await loadComponent().catch(() => undefined)),
    isLoaded: () => isLoaded,
  };
};

/** Wraps a component from the main bundle in the `LazyComponent` interface. */
export const createEagerComponent = <Props>(Component: ComponentType<Props>): LazyComponent<Props> => ({
  Component,
  preload: async () => undefined,
  isLoaded: () => true,
});

/**
 * How long to wait for the page's own replica before other replicas are tried. A frozen replica keeps its connections
 * open, and the browser would wait for minutes.
 */
const FAILOVER_AFTER_MS = 1_000;

/**
 * Calls `load` and retries until some replica serves the code. In the meantime the Suspense fallback is shown and the
 * rest of the page keeps working. Errors thrown by the module itself are rethrown.
 */
const loadWithFailover = async <Loaded>(load: () => Promise<Loaded>): Promise<Loaded> => {
  for (;;) {
    const before = new Set(listRequestedScripts());
    const loading = load();
    // Handle only the scripts that this call requested. Scripts requested earlier are handled by the earlier call.
    const requested = listRequestedScripts().filter((path) => !before.has(path));
    try {
      while (await isOverdue(loading)) await loadScriptsFromAnyReplica(requested);
      return await loading;
    } catch (error) {
      if (!(error instanceof Error) || error.name !== 'ChunkLoadError') throw error;
      await Promise.all([loadScriptsFromAnyReplica(requested), platformPorts.sleep(RETRY_DELAY_MS)]);
    }
  }
};

/** The delay between attempts when no replica serves the code. */
const RETRY_DELAY_MS = 200;

const isOverdue = (loading: Promise<unknown>): Promise<boolean> =>
  Promise.race([loading.then(() => false), platformPorts.sleep(FAILOVER_AFTER_MS).then(() => true)]);

/**
 * The earliest time for preloading, in milliseconds since navigation. By then the first page has normally been painted
 * and has sent its queries.
 */
const PRELOAD_AFTER_NAVIGATION_MS = 1_500;
/**
 * The minimum delay after mounting, in milliseconds. It gives the first page time to paint and send its queries on a
 * slow computer.
 */
const DELAY_AFTER_MOUNT_MS = 700;

/**
 * Preloads a component's code shortly after mounting, so that the code is available even if the replica fails later.
 */
export const usePreload = (component: { readonly preload: () => void }): void => {
  useEffect(() => {
    const timer = setTimeout(
      component.preload,
      Math.max(DELAY_AFTER_MOUNT_MS, PRELOAD_AFTER_NAVIGATION_MS - performance.now()),
    );
    return () => clearTimeout(timer);
  }, [component]);
};

/**
 * Returns true when secondary content may be rendered: immediately if its code is loaded, and otherwise shortly after
 * mounting, so that it does not delay the first paint. The update is a React transition, so the rendering is
 * interruptible.
 */
export const useDeferredRender = ({ isLoaded }: Pick<LazyComponent<never>, 'isLoaded'>): boolean => {
  const [isReady, setIsReady] = useState(isLoaded);
  useEffect(() => {
    const timer = setTimeout(() => startTransition(() => setIsReady(true)), DELAY_AFTER_MOUNT_MS);
    return () => clearTimeout(timer);
  }, []);
  return isReady;
};
