/**
 * Blocks a suspended (restored or cloned) cluster from affecting external systems through jobs, HTTP requests or object
 * store uploads.
 *
 * Functions with external effects require an `ExternalPass` instead of a plain AbortSignal. Only the gate issues
 * passes, so code that bypasses the gate does not compile. The daemon's `modules/cluster/suspension` opens and closes
 * the gate.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { createFeed } from './feed';

declare const pass: unique symbol;
/** An AbortSignal that also proves that external effects are allowed. It aborts when the gate closes. */
export type ExternalPass = AbortSignal & { readonly [pass]: true };

/** A gate that is open while the cluster may affect external systems. */
export type ExternalGate = {
  /** Returns false while the cluster is suspended, and also until the state is known. */
  readonly isOpen: () => boolean;
  /** Returns false between the start of the replica and the first call to `set`. */
  readonly isKnown: () => boolean;
  /** Opens or closes the gate. Closing it aborts all work that runs in `during`. */
  readonly set: (isOpen: boolean) => void;
  /** Waits until the gate is open. Rejects with the abort reason if the signal aborts first. */
  readonly opened: (signal: AbortSignal) => Promise<void>;
  /**
   * Waits until the gate is open and then calls `run`. The pass aborts when the signal aborts, or with
   * `CLONE_SUSPENDED` when the gate closes.
   */
  readonly during: <T>(signal: AbortSignal, run: (pass: ExternalPass) => Promise<T>) => Promise<T>;
  /** Runs work that has no external effects, with a signal that aborts when the gate opens or `signal` aborts. */
  readonly whileClosed: <T>(signal: AbortSignal, run: (signal: AbortSignal) => Promise<T>) => Promise<T>;
  /**
   * Converts a signal to a pass, for code that already runs inside `during` but has only a derived signal.
   *
   * @throws AppError `CLONE_SUSPENDED` if the gate is closed, or `STARTING` if its state is not known yet.
   */
  readonly pass: (signal: AbortSignal) => ExternalPass;
};

/** Creates a gate that is closed and whose state is not known yet. */
export const createExternalGate = (): ExternalGate => {
  /** Holds a controller that aborts when the gate closes, or null while the gate is closed. */
  const openController = createFeed<AbortController | null>(null);
  let isKnown = false;
  const waitUntilOpen = async (signal: AbortSignal): Promise<AbortController> => {
    for await (const controller of openController.watch(signal)) if (controller !== null) return controller;
    throw signal.reason;
  };
  return {
    isOpen: () => openController.get() !== null,
    isKnown: () => isKnown,
    set: (isOpen) => {
      isKnown = true;
      const previous = openController.get();
      if (isOpen === (previous !== null)) return;
      openController.set(isOpen ? new AbortController() : null);
      previous?.abort(suspendedError());
    },
    opened: async (signal) => {
      await waitUntilOpen(signal);
    },
    during: async (signal, run) => {
      const gateController = await waitUntilOpen(signal);
      const combined = new AbortController();
      const stop = (): void => combined.abort(signal.aborted ? signal.reason : gateController.signal.reason);
      const signals = [signal, gateController.signal];
      for (const source of signals) source.addEventListener('abort', stop, { once: true });
      if (signals.some(({ aborted }) => aborted)) stop();
      try {
        return await run(combined.signal as ExternalPass);
      } finally {
        for (const source of signals) source.removeEventListener('abort', stop);
      }
    },
    whileClosed: async (signal, run) => {
      const finished = new AbortController();
      const combined = AbortSignal.any([signal, finished.signal]);
      waitUntilOpen(combined).then(
        () => finished.abort(new AppError('CANCELLED', { message: 'the cluster is no longer suspended' })),
        () => undefined,
      );
      try {
        return await run(combined);
      } finally {
        finished.abort();
      }
    },
    pass: (signal) => {
      if (!isKnown) throw suspensionUnknownError();
      if (openController.get() === null) throw suspendedError();
      return signal as ExternalPass;
    },
  };
};

/** Returns a pass that also aborts after `ms` milliseconds. */
export const withPassTimeout = (original: ExternalPass, ms: number): ExternalPass =>
  AbortSignal.any([original, AbortSignal.timeout(ms)]) as ExternalPass;

/** Creates the error for a request that arrives before the replica has read whether the cluster is suspended. */
export const suspensionUnknownError = (): AppError =>
  new AppError('STARTING', { message: 'this replica is still reading the state of the cluster' });

const suspendedError = (): AppError =>
  new AppError('CLONE_SUSPENDED', {
    message:
      'this cluster was restored or cloned from another cluster, so jobs, schedules, alerts and S3 uploads are suspended',
  });
