// User preferences, such as the theme, that are stored in the browser's `localStorage`.

import { useSyncExternalStore } from 'react';

/** A user setting that is stored in this browser. */
export type Preference<Value extends string> = {
  readonly fallback: Value;
  readonly read: () => Value;
  readonly write: (value: Value) => void;
  /** Calls the listener after each change, including changes in other tabs. Returns a function that unsubscribes. */
  readonly subscribe: (listener: () => void) => () => void;
};

type PreferenceOptions<Value extends string> = {
  readonly key: string;
  readonly values: readonly Value[];
  readonly fallback: Value;
};

/** Creates a preference that holds any string. The default is the empty string. */
export const createTextPreference = (key: string): Preference<string> => ({
  ...createPreference<string>({ key, values: [], fallback: '' }),
  read: () => readStored(key) ?? '',
});

/** Creates a preference with a fixed set of values. A stored value that is not in `values` is read as `fallback`. */
export const createPreference = <Value extends string>({
  key,
  values,
  fallback,
}: PreferenceOptions<Value>): Preference<Value> => {
  const changeEventName = `quorate:preference:${key}`;
  return {
    fallback,
    read: () => {
      const stored = readStored(key);
      return values.find((value) => value === stored) ?? fallback;
    },
    write: (value) => {
      writeStored(key, value);
      window.dispatchEvent(new Event(changeEventName));
    },
    subscribe: (listener) => {
      window.addEventListener(changeEventName, listener);
      window.addEventListener('storage', listener);
      return () => {
        window.removeEventListener(changeEventName, listener);
        window.removeEventListener('storage', listener);
      };
    },
  };
};

/** Returns the current value of a preference. The statically exported HTML uses the fallback. */
export const usePreference = <Value extends string>(preference: Preference<Value>): Value =>
  useSyncExternalStore(preference.subscribe, preference.read, () => preference.fallback);

const readStored = (key: string): string | null => {
  try {
    return localStorage.getItem(key);
  } catch {
    return null; // Storage is unavailable.
  }
};

const writeStored = (key: string, value: string): void => {
  try {
    localStorage.setItem(key, value);
  } catch {
    // Storage is unavailable, so the preference is not saved.
  }
};
