/** The keys of the page, for the handler and for the help. */
import { routes } from '../routes';

export type Shortcut = { readonly keys: readonly string[]; readonly what: string };

export const shortcuts: readonly Shortcut[] = [
  { keys: ['Ctrl K', '⌘ K'], what: 'Search (command palette)' },
  { keys: ['?'], what: 'Show keyboard shortcuts' },
  ...routes.map((route) => ({ keys: [`g ${route.key}`], what: route.label })),
];

export type KeyPress = Pick<KeyboardEvent, 'key' | 'ctrlKey' | 'metaKey' | 'altKey'> & {
  /** The focus is where text is typed. */ readonly isTyping: boolean;
};
export type KeyCommand =
  | { readonly do: 'palette' }
  | { readonly do: 'help' }
  | { readonly do: 'prefix' }
  | { readonly do: 'go'; readonly path: string };

/** What a key means after `g` was pressed or not; null: nothing of ours. Pure. */
export const readKey = ({ key, ctrlKey, metaKey, altKey, isTyping }: KeyPress, afterG: boolean): KeyCommand | null => {
  if ((ctrlKey || metaKey) && !altKey && key.toLowerCase() === 'k') return { do: 'palette' };
  if (isTyping || ctrlKey || metaKey || altKey) return null;
  if (key === '?') return { do: 'help' };
  const route = afterG ? routes.find((one) => one.key === key) : undefined;
  if (route !== undefined) return { do: 'go', path: route.path };
  return key === 'g' ? { do: 'prefix' } : null;
};
