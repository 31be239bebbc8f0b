/** Loads nftables tables atomically, and restores them if another program changes them. */
import { memoizeByObject } from '@quorate/kit/memoize';
import { formatSet, formatTable, type Table } from './syntax';
import type { RunCommand } from './tracking';

/** The elements of the named sets of a ruleset's tables. */
export type SetElements = {
  readonly list: (set: string) => readonly string[];
  /** For each set, the elements that may have changed since the last call of `apply`, and whether they are present. */
  readonly changes: ReadonlyMap<string, ReadonlyMap<string, boolean>>;
};
/** With `isRepair`, the tables are first compared with those of the kernel. */
type ApplyOptions = { readonly isRepair?: boolean; readonly elements?: SetElements };
/** A loaded table, and how nft listed it afterwards. */
type Loaded = { readonly table: Table; readonly listing: string | null };

/**
 * Every transaction of the service creates and deletes this table, which identifies the transaction to `nft monitor`.
 */
export const MARKER_TABLE = 'inet quorate_marker';
const NO_ELEMENTS: SetElements = { list: () => [], changes: new Map() };

const getText = memoizeByObject(formatTable);
const getId = ({ family, name }: Table): string => `${family} ${name}`;
/** Returns a command for a table that may not exist yet. */
const onTable = (command: 'flush' | 'delete', id: string): string => `add table ${id}\n${command} table ${id}\n`;
const onElements = (command: 'add' | 'delete', set: string, elements: readonly string[]): string =>
  elements.length === 0 ? '' : `${command} element ${set} ${formatSet(elements)}\n`;

/**
 * Returns the commands that turn a loaded table into the desired one. `before` is undefined if its content is unknown.
 */
const planTable = (table: Table, before: Table | undefined, { list, changes }: SetElements): string => {
  const id = getId(table);
  const script: string[] = [];
  if (before === undefined || getText(before) !== getText(table)) {
    script.push(onTable('flush', id), getText(table));
    for (const name of before?.sets?.keys() ?? [])
      if (!table.sets?.has(name)) script.push(`delete set ${id} ${name}\n`);
  }
  for (const name of table.sets?.keys() ?? []) {
    const set = `${id} ${name}`;
    if (!before?.sets?.has(name)) {
      script.push(`flush set ${set}\n`, onElements('add', set, list(name)));
      continue;
    }
    const changed = [...(changes.get(name)?.keys() ?? [])];
    const absent = changed.filter((element) => !changes.get(name)?.get(element));
    // Deleting an element that does not exist is an error, and adding one that exists is not.
    script.push(onElements('add', set, changed), onElements('delete', set, absent));
  }
  return script.join('');
};

/**
 * Manages the tables in one network namespace whose names start with `prefix`. Calls must not overlap.
 *
 * A change of the rules flushes a table and fills it again in one transaction. The base chains stay attached to their
 * hooks, so each chain applies either all old or all new rules to a packet. Named sets keep their elements.
 */
export const createRuleset = (run: RunCommand, prefix: string) => {
  const loaded = new Map<string, Loaded>();
  const drifted = new Set<string>();
  let isAdopted = false;
  /** Newer versions of nft add the number of a set's elements as a comment, which changes in a dynamic set. */
  const list = (id: string) =>
    run(['nft', '--stateless', '--terse', `list table ${id}`]).then(
      (listing) => listing.replace(/\s*# count \d+/g, ''),
      () => null,
    );
  const listExisting = async (): Promise<string[]> =>
    (await run(['nft', 'list tables'])).match(new RegExp(`(?<=^table )\\w+ ${prefix}\\w*$`, 'gm')) ?? [];
  /** Deletes the tables in `deleted`, and then creates or changes the others, in one transaction. */
  const load = async (tables: readonly Table[], deleted: readonly string[], elements: SetElements): Promise<void> => {
    for (const id of deleted) loaded.delete(id);
    const script = [
      ...deleted.map((id) => onTable('delete', id)),
      ...tables.map((table) => planTable(table, loaded.get(getId(table))?.table, elements)),
    ].join('');
    if (script !== '') await run(['nft', '-f', '-'], onTable('delete', MARKER_TABLE) + script);
    for (const table of tables) {
      const before = loaded.get(getId(table));
      const isUnchanged = before !== undefined && getText(before.table) === getText(table);
      loaded.set(getId(table), { table, listing: isUnchanged ? before.listing : await list(getId(table)) });
    }
  };

  return {
    /**
     * Loads what has changed, and deletes all other tables. If nft rejects a table, nothing changes.
     *
     * @returns The tables that another program had changed, as "FAMILY NAME".
     */
    apply: async (tables: readonly Table[], options: ApplyOptions = {}): Promise<string[]> => {
      const { isRepair = false, elements = NO_ELEMENTS } = options;
      for (const [id, { listing }] of isRepair ? loaded : [])
        if (!drifted.has(id) && (listing === null || (await list(id)) !== listing)) drifted.add(id);
      const ids = tables.map(getId);
      const repaired = [...drifted];
      drifted.clear();
      try {
        const obsolete = (isAdopted ? [...loaded.keys()] : await listExisting()).filter((id) => !ids.includes(id));
        // The kernel cannot change the hook or priority of an existing chain, which another version may have created.
        await load(tables, [...new Set([...obsolete, ...repaired])], elements).catch(() =>
          load(tables, [...obsolete, ...ids], elements),
        );
        isAdopted = true;
        return repaired;
      } catch (error) {
        // The changes of the elements are lost, so the next call loads everything.
        loaded.clear();
        isAdopted = false;
        for (const id of repaired) drifted.add(id);
        throw error;
      }
    },
    isEmpty: (): boolean => isAdopted && loaded.size === 0,
    /**
     * Makes the next `apply` recreate those of the tables that belong to this ruleset. Returns true if there are any.
     */
    markChanged: (ids: readonly string[]): boolean => {
      const own = ids.filter((id) => id.split(' ')[1]?.startsWith(prefix));
      for (const id of own) drifted.add(id);
      return own.length > 0;
    },
  };
};
export type Ruleset = ReturnType<typeof createRuleset>;
