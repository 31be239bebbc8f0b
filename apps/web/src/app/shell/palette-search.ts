/** An entry of the command palette. `keywords` is searched but not displayed. */
export type PaletteItem = {
  readonly id: string;
  readonly group: string;
  readonly label: string;
  readonly keywords?: string;
  /** Hides the entry until the user types a query, and ranks it last. Use it for entries of which there are many. */
  readonly isSearchOnly?: boolean;
};

/**
 * Returns the items that contain every word of the text, best match first. Items of equal rank keep their order. For an
 * empty text, returns all items that are not search-only.
 */
export const searchItems = <Item extends PaletteItem>(items: readonly Item[], text: string): readonly Item[] => {
  const query = text.trim().toLowerCase();
  const terms = query.split(/\s+/).filter((term) => term !== '');
  const matches = items.filter((item) => {
    const searched = `${item.label} ${item.keywords ?? ''} ${item.group}`.toLowerCase();
    return terms.every((term) => searched.includes(term));
  });
  const rank = ({ label, keywords = '', isSearchOnly }: Item): number => {
    const name = label.toLowerCase();
    const penalty = isSearchOnly ? 5 : 0;
    if (name.startsWith(query)) return penalty;
    // A whole word ranks above part of a word, so that "ha" finds high availability before "change".
    if (name.split(/[^\w-]+/).includes(query)) return penalty + 1;
    if (keywords.split(' ').includes(query)) return penalty + 2;
    return penalty + (name.includes(query) ? 3 : 4);
  };
  return query === ''
    ? matches.filter(({ isSearchOnly }) => !isSearchOnly)
    : matches.toSorted((a, b) => rank(a) - rank(b));
};

/** `query` is added to the URL of the VM's page, where `do` opens a confirmation and never makes a change. */
const VM_ACTIONS = [
  { names: ['console'], label: 'Console', query: 'tab=console' },
  { names: ['stop', 'shutdown', 'shut down'], label: 'Shut down…', query: 'do=shutdown' },
  { names: ['reboot', 'restart'], label: 'Reboot…', query: 'do=reboot' },
  { names: ['migrate'], label: 'Migrate…', query: 'do=migrate' },
  { names: ['hardware'], label: 'Hardware', query: 'tab=hardware' },
  { names: ['snapshots'], label: 'Snapshots', query: 'tab=snapshots' },
  { names: ['backups', 'back up'], label: 'Backups', query: 'tab=backups' },
] as const;

/** Splits a text such as "wiki cons" or "reboot wiki" into the search for the VM and the actions that it names. */
export const splitVmAction = (text: string) => {
  const [first = '', ...rest] = text.split(/\s+/);
  const find = (typed: string) =>
    VM_ACTIONS.filter(({ names }) => typed !== '' && names.some((name) => name.startsWith(typed.toLowerCase())));
  const after = find(rest.join(' '));
  if (after.length > 0) return { search: first, actions: after };
  const before = rest.length === 1 ? find(first) : [];
  return { search: before.length > 0 ? rest.join(' ') : text, actions: before };
};
