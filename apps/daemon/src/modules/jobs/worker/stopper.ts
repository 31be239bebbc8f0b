/** Ends an attempt from outside. An AbortController whose signal is made for those handlers alone that ask for it: it costs as much as the rest of a small job. */
export type Stopper = {
  /** The reason of the first call stays. */
  readonly abort: (reason: Error) => void;
  /** Null: it may go on. */
  readonly reason: () => Error | null;
  /** The one who is told, once, when it is to end; at once where that was said already. Null: nobody any more. */
  readonly onAbort: (listener: (() => void) | null) => void;
  readonly signal: () => AbortSignal;
};

export const createStopper = (): Stopper => new LazyStopper();

/** A class: tens of thousands are made in a second, and functions of their own for each would be most of it. */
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
