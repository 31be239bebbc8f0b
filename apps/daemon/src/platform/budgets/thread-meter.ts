/** Measures for how long asynchronous work runs on the main thread. See "CPU time" in DESIGN.md. */
import { promiseHooks } from 'node:v8';

/** One uninterrupted run on the thread, in milliseconds. `cpuMs` excludes the time in which the host ran other programs. */
export type Step = { readonly elapsedMs: number; readonly cpuMs: number };

export type Measurement = {
  /** Measures `work`, and the continuations of all promises that it creates, directly or indirectly. */
  readonly run: <T>(work: () => T) => T;
  /** Stops measuring continuations, so that background work is not counted forever. Call it once. */
  readonly close: () => void;
};
type Owner = { readonly onStep: (step: Step) => void; isOpen: boolean };

/** Reading the CPU time is a system call, so a shorter step counts with its elapsed time. */
const CPU_SAMPLE_MS = 1;

/** Returns the function that opens a measurement. V8's promise hooks are installed only while one is open. */
export const createThreadMeter = () => {
  const ownerKey = Symbol('owner');
  type Owned = Promise<unknown> & { [ownerKey]?: Owner };
  let current: Owner | undefined;
  let startedAtMs = 0;
  let sample = { atMs: 0, cpuMs: 0 };
  let openCount = 0;
  let removeHooks: ReturnType<typeof promiseHooks.createHook> | undefined;

  const switchTo = (next?: Owner): void => {
    if (next === current) return;
    const nowMs = performance.now();
    const elapsedMs = nowMs - startedAtMs;
    let cpuMs = elapsedMs;
    if (nowMs - sample.atMs >= CPU_SAMPLE_MS) {
      const { user, system } = process.threadCpuUsage();
      const totalMs = (user + system) / 1_000;
      cpuMs = Math.min(elapsedMs, totalMs - sample.cpuMs);
      sample = { atMs: nowMs, cpuMs: totalMs };
    }
    current?.onStep({ elapsedMs, cpuMs });
    current = next;
    startedAtMs = nowMs;
  };
  const resume = (owner: Owner | undefined): void => switchTo(owner?.isOpen ? owner : undefined);
  const hooks = {
    init: (promise: Owned): void => {
      if (current !== undefined) promise[ownerKey] = current;
    },
    before: (promise: Owned): void => resume(promise[ownerKey]),
    after: (): void => switchTo(),
  };

  return (onStep: Owner['onStep']): Measurement => {
    const owner = { onStep, isOpen: true };
    openCount += 1;
    if (openCount === 1) removeHooks = promiseHooks.createHook(hooks);
    return {
      run: (work) => {
        const outer = current;
        switchTo(owner);
        try {
          return work();
        } finally {
          resume(outer);
        }
      },
      close: () => {
        owner.isOpen = false;
        resume(current);
        openCount -= 1;
        if (openCount === 0) removeHooks?.();
      },
    };
  };
};
