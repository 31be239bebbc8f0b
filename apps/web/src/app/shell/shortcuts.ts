/** The keyboard shortcuts, shared by the key handler and the help dialog. */

import type { Role } from '@quorate/core/access/role';
import { listRoutes, routes } from '../routes';

export type Shortcut = { readonly keys: readonly string[]; readonly description: string };

/** Lists the shortcuts that a user with this role can use. */
export const listShortcuts = (role: Role): readonly Shortcut[] => [
  { keys: ['Ctrl K', '⌘ K'], description: 'Search (command palette)' },
  { keys: ['?'], description: 'Show keyboard shortcuts' },
  ...listRoutes(role).map((route) => ({ keys: [`g ${route.key}`], description: route.label })),
];

export type KeyPress = Pick<KeyboardEvent, 'key' | 'ctrlKey' | 'metaKey' | 'altKey'> & {
  /** Whether the focus is in an input field. */
  readonly isTyping: boolean;
};
export type KeyCommand =
  | { readonly kind: 'palette' }
  | { readonly kind: 'help' }
  | { readonly kind: 'prefix' }
  | { readonly kind: 'go'; readonly path: string };

/**
 * Returns the command for a key press, or null if the key is not a shortcut. `afterG` is true if the prefix key "g" was
 * just pressed.
 */
export const toKeyCommand = (
  { key, ctrlKey, metaKey, altKey, isTyping }: KeyPress,
  afterG: boolean,
): KeyCommand | null => {
  if ((ctrlKey || metaKey) && !altKey && key.toLowerCase() === 'k') return { kind: 'palette' };
  if (isTyping || ctrlKey || metaKey || altKey) return null;
  if (key === '?') return { kind: 'help' };
  const route = afterG ? routes.find((candidate) => candidate.key === key) : undefined;
  if (route !== undefined) return { kind: 'go', path: route.path };
  return key === 'g' ? { kind: 'prefix' } : null;
};
