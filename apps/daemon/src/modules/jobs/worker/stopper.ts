/**
 * Aborts a job attempt. It works like an AbortController, but creates the signal only if the handler asks for it,
 * because a signal costs as much as the rest of a small job.
 */
export type Stopper = {
  /** Aborts the attempt. Only the first call has an effect. */
  readonly abort: (reason: Error) => void;
  /** Returns the abort reason, or null if the attempt has not been aborted. */
  readonly reason: () => Error | null;
  /**
   * Sets the only abort listener, which is called immediately if the attempt is already aborted. Null removes the
   * listener.
   */
  readonly onAbort: (listener: (() => void) | null) => void;
  readonly signal: () => AbortSignal;
};

/** Creates the stopper for one attempt. */
export const createStopper = (): Stopper => new LazyStopper();

/** A class, because tens of thousands of stoppers are created per second and closures would dominate their cost. */
class LazyStopper implements Stopper {
  #reason: Error | null = null;
  #listener: (() => void) | null = null;
  #controller: AbortController | null = null;
  abort(reason: Error): void {
    if (this.#reason !== null) return;
    this.#reason = reason;
    this.#controller?.abort(reason);
    this.#listener?.();
  }
  reason(): Error | null {
    return this.#reason;
  }
  onAbort(listener: (() => void) | null): void {
    this.#listener = listener;
    if (this.#reason !== null) listener?.();
  }
  signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController();
      if (this.#reason !== null) this.#controller.abort(this.#reason);
    }
    return this.#controller.signal;
  }
}
