'use client';

import { platformPorts } from '@quorate/client/ports';
import { type ComponentType, type LazyExoticComponent, lazy, startTransition, useEffect, useState } from 'react';
import { askedScripts, runFromAnywhere } from './code-elsewhere';

export type LazyPart<Props> = {
  readonly Part: ComponentType<Props> | LazyExoticComponent<ComponentType<Props>>;
  readonly preload: () => Promise<void>;
  /** Whether its code has come. */
  readonly isHere: () => boolean;
};

/** A component whose code is not needed for the first paint. Show `Part` inside a Suspense boundary. */
export const createLazyPart = <Props>(load: () => Promise<ComponentType<Props>>): LazyPart<Props> => {
  let isHere = false;
  const fetchPart = async (): Promise<ComponentType<Props>> => {
    const part = await loadAtLast(load);
    isHere = true;
    return part;
  };
  return {
    Part: lazy(async () => ({ default: await fetchPart() })),
    // What the code itself throws is thrown again where the part is shown.
    preload: async () => void (await fetchPart().catch(() => undefined)),
    isHere: () => isHere,
  };
};

/** A component whose code is there from the beginning. */
export const createReadyPart = <Props>(Part: ComponentType<Props>): LazyPart<Props> => ({
  Part,
  preload: async () => undefined,
  isHere: () => true,
});

/** So long the page's own replica has for code before any other may give it; a frozen one keeps its connection, and the browser waits for minutes. */
const PATIENCE_MS = 1_000;

/**
 * The part, as soon as any replica gives its code. Until then its Suspense boundary stands in, and the rest of the page goes on. Throws what the code itself
 * throws.
 */
const loadAtLast = async <Part>(load: () => Promise<Part>): Promise<Part> => {
  for (;;) {
    const before = new Set(askedScripts());
    const code = load();
    // What was asked for earlier is brought by whoever asked for it.
    const asked = askedScripts().filter((path) => !before.has(path));
    try {
      while (await isLate(code)) await runFromAnywhere(asked);
      return await code;
    } catch (error) {
      if (!(error instanceof Error) || error.name !== 'ChunkLoadError') throw error;
      await Promise.all([runFromAnywhere(asked), platformPorts.sleep(AGAIN_MS)]);
    }
  }
};

/** Between tries when nobody gives it. */
const AGAIN_MS = 200;

const isLate = (code: Promise<unknown>): Promise<boolean> =>
  Promise.race([code.then(() => false), platformPorts.sleep(PATIENCE_MS).then(() => true)]);

/** What is fetched ahead waits until the first page has been painted and has asked for what it shows. Milliseconds since the navigation. */
const QUIET_AFTER_MS = 1_500;
/** On a slow machine the first page comes later than that: time for it to be painted and to ask for what it shows. Milliseconds since it stands. */
const SETTLED_AFTER_MS = 700;

/** Fetches the code once the page stands, so that it is there when it is needed, also when the replica has died since. */
export const usePreload = (part: { readonly preload: () => void }): void => {
  useEffect(() => {
    const timer = setTimeout(part.preload, Math.max(SETTLED_AFTER_MS, QUIET_AFTER_MS - performance.now()));
    return () => clearTimeout(timer);
  }, [part]);
};

/**
 * True when a part below or behind others may be shown: at once where its code is there, else a moment after they stand, so that their first paint does not
 * wait for it. What it brings is rendered in small steps.
 */
export const useTurn = ({ isHere }: Pick<LazyPart<never>, 'isHere'>): boolean => {
  const [isSettled, setIsSettled] = useState(isHere);
  useEffect(() => {
    const timer = setTimeout(() => startTransition(() => setIsSettled(true)), SETTLED_AFTER_MS);
    return () => clearTimeout(timer);
  }, []);
  return isSettled;
};
