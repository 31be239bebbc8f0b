/** A mutable value with change listeners. */
export type Observable<Value> = {
  readonly get: () => Value;
  /** Sets the value and then calls every listener. */
  readonly set: (next: Value) => void;
  /** Adds a listener and returns a function that removes it. */
  readonly subscribe: (listener: () => void) => () => void;
};

/** Creates an observable value that is compatible with React's `useSyncExternalStore`. */
export const createObservable = <Value>(initialValue: Value): Observable<Value> => {
  let value = initialValue;
  const listeners = new Set<() => void>();
  return {
    get: () => value,
    set: (next) => {
      value = next;
      for (const listener of listeners) listener();
    },
    subscribe: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
  };
};
