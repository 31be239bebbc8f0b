/** The keyboard shortcuts, shared by the key handler and the help dialog. */

import type { Role } from '@quorate/core/access/role';
import { listNavGroups, type NavEntry } from '../navigation';

export type Shortcut = { readonly keys: readonly string[]; readonly description: string };

const getInitial = ({ label }: NavEntry): string => label.charAt(0).toLowerCase();

/** "g" followed by a letter opens the first entry of the navigation that has this initial. */
const listPageKeys = (role: Role) =>
  listNavGroups(role)
    .flat()
    .filter((entry, index, all) => all.findIndex((other) => getInitial(other) === getInitial(entry)) === index)
    .map((entry) => ({ key: getInitial(entry), label: entry.label, path: entry.views[0].href }));

/** Lists the shortcuts that a user with this role can use. */
export const listShortcuts = (role: Role): readonly Shortcut[] => [
  { keys: ['Ctrl K', '⌘ K'], description: 'Search (command palette)' },
  { keys: ['?'], description: 'Show keyboard shortcuts' },
  ...listPageKeys(role).map(({ key, label }) => ({ keys: [`g ${key}`], description: label })),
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
  role: Role,
): KeyCommand | null => {
  if ((ctrlKey || metaKey) && !altKey && key.toLowerCase() === 'k') return { kind: 'palette' };
  if (isTyping || ctrlKey || metaKey || altKey) return null;
  if (key === '?') return { kind: 'help' };
  const route = afterG ? listPageKeys(role).find((candidate) => candidate.key === key) : undefined;
  if (route !== undefined) return { kind: 'go', path: route.path };
  return key === 'g' ? { kind: 'prefix' } : null;
};
