/**
 * The one gate that everything passes which a cluster does outside of itself: jobs, requests, copies in an object store. Who acts outwards asks for a pass in
 * the place of a signal, and only the gate gives one: what forgets it does not compile. Whether it is open is decided elsewhere (`modules/cluster/suspension`).
 */
import { AppError } from '@quorate/core/errors/app-error';
import { createFeed } from './feed';

declare const pass: unique symbol;
/** A signal like any other; it aborts as soon as nothing may be done outwards any more. */
export type OutwardPass = AbortSignal & { readonly [pass]: true };

export type OutwardGate = {
  /** False until it is known. */
  readonly isOpen: () => boolean;
  /** False between the start of the replica and the first `set`. */
  readonly isKnown: () => boolean;
  readonly set: (isOpen: boolean) => void;
  /** Waits until it is open. Throws the signal's reason. */
  readonly opened: (signal: AbortSignal) => Promise<void>;
  /** Runs once it is open. Throws the signal's reason, and CLONE_SUSPENDED where the gate closes meanwhile. */
  readonly during: <T>(signal: AbortSignal, run: (pass: OutwardPass) => Promise<T>) => Promise<T>;
  /** Runs what stays within the cluster until the gate opens, or the signal aborts. */
  readonly whileClosed: <T>(signal: AbortSignal, run: (signal: AbortSignal) => Promise<T>) => Promise<T>;
  /** For what runs within `during` already and has only a signal of its own. Throws CLONE_SUSPENDED, or STARTING until the state is known. */
  readonly pass: (signal: AbortSignal) => OutwardPass;
};

export const createOutwardGate = (): OutwardGate => {
  /** Aborts when the gate closes; null: it is closed. */
  const open = createFeed<AbortController | null>(null);
  let isKnown = false;
  const opened = async (signal: AbortSignal): Promise<AbortController> => {
    for await (const one of open.watch(signal)) if (one !== null) return one;
    throw signal.reason;
  };
  return {
    isOpen: () => open.get() !== null,
    isKnown: () => isKnown,
    set: (isOpen) => {
      isKnown = true;
      const before = open.get();
      if (isOpen === (before !== null)) return;
      open.set(isOpen ? new AbortController() : null);
      before?.abort(held());
    },
    opened: async (signal) => {
      await opened(signal);
    },
    during: async (signal, run) => {
      const until = await opened(signal);
      const either = new AbortController();
      const stop = (): void => either.abort(signal.aborted ? signal.reason : until.signal.reason);
      const signals = [signal, until.signal];
      for (const one of signals) one.addEventListener('abort', stop, { once: true });
      if (signals.some(({ aborted }) => aborted)) stop();
      try {
        return await run(either.signal as OutwardPass);
      } finally {
        for (const one of signals) one.removeEventListener('abort', stop);
      }
    },
    whileClosed: async (signal, run) => {
      const over = new AbortController();
      const either = AbortSignal.any([signal, over.signal]);
      opened(either).then(
        () => over.abort(new AppError('CANCELLED', { message: 'the cluster is no longer suspended' })),
        () => undefined,
      );
      try {
        return await run(either);
      } finally {
        over.abort();
      }
    },
    pass: (signal) => {
      if (!isKnown) throw stateUnknown();
      if (open.get() === null) throw held();
      return signal as OutwardPass;
    },
  };
};

/** The same leave, for a shorter time. */
export const bounded = (leave: OutwardPass, ms: number): OutwardPass =>
  AbortSignal.any([leave, AbortSignal.timeout(ms)]) as OutwardPass;

/** The error for a request that arrives before the replica has read whether the cluster is held as a copy. */
export const stateUnknown = (): AppError =>
  new AppError('STARTING', { message: 'this replica is still reading the state of the cluster' });

const held = (): AppError =>
  new AppError('CLONE_SUSPENDED', {
    message:
      'this cluster was restored or cloned from another cluster, so jobs, schedules, alerts and S3 uploads are suspended',
  });
