/** Loads nftables tables atomically, and restores them if another program changes them. */
import { formatTable, type Table } from './syntax';
import type { RunCommand } from './tracking';

/** A loaded table: the text that was loaded, and how nft listed the table afterwards. */
type Loaded = { readonly text: string; readonly listing: string | null };

/** Returns a command for a table that may not exist yet. */
const onTable = (command: 'flush' | 'delete', id: string): string => `add table ${id}\n${command} table ${id}\n`;

/**
 * Manages the tables in one network namespace whose names start with `prefix`. Calls must not overlap.
 *
 * A change flushes a table and fills it again in one transaction. The base chains stay attached to their hooks, and the
 * old rules keep their anonymous sets, so each chain applies either all old or all new rules to a packet.
 */
export const createRuleset = (run: RunCommand, prefix: string) => {
  const loaded = new Map<string, Loaded>();
  let isAdopted = false;
  const list = (id: string) => run(['nft', '--stateless', `list table ${id}`]).catch(() => null);
  const load = async (tables: ReadonlyMap<string, string>, command: 'flush' | 'delete', obsolete: string[] = []) => {
    const script = [
      ...obsolete.map((id) => onTable('delete', id)),
      ...[...tables].map(([id, text]) => `${onTable(command, id)}${text}`),
    ];
    if (script.length > 0) await run(['nft', '-f', '-'], script.join(''));
    for (const id of obsolete) loaded.delete(id);
    await Promise.all([...tables].map(async ([id, text]) => loaded.set(id, { text, listing: await list(id) })));
  };
  const listExisting = async (): Promise<string[]> =>
    (await run(['nft', 'list tables'])).match(new RegExp(`(?<=^table )\\w+ ${prefix}\\w*$`, 'gm')) ?? [];

  return {
    /** Loads the tables that have changed and deletes all others. If nft rejects a table, nothing changes. */
    apply: async (tables: readonly Table[]): Promise<void> => {
      const desired = new Map(tables.map((table) => [`${table.family} ${table.name}`, formatTable(table)]));
      const obsolete = (isAdopted ? [...loaded.keys()] : await listExisting()).filter((id) => !desired.has(id));
      const changed = new Map([...desired].filter(([id, text]) => loaded.get(id)?.text !== text));
      // The kernel cannot change the hook or priority of an existing chain, which another version may have created.
      await load(changed, 'flush', obsolete).catch(() => load(changed, 'delete', obsolete));
      isAdopted = true;
    },
    /** Recreates the tables that were changed or deleted since they were loaded. Returns them as "FAMILY NAME". */
    repair: async (): Promise<string[]> => {
      const drifted = new Map<string, string>();
      for (const [id, { text, listing }] of loaded)
        if (listing === null || (await list(id)) !== listing) drifted.set(id, text);
      await load(drifted, 'delete');
      return [...drifted.keys()];
    },
  };
};
export type Ruleset = ReturnType<typeof createRuleset>;
