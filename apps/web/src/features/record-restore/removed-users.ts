/** Who is in a snapshot and no user now, and how one of them comes back: by names alone. */
import type { ApiClient } from '../../lib/api-context';

const NAMES = 'access/user-names/';
/** More are found by the beginning of their name. */
export const MOST_LISTED = 50;

export type RemovedUsers = { readonly snapshot: string; readonly names: readonly string[] };

/** Of the first of these snapshots that has any; else nobody, of the last. */
export const findRemovedUsers = async (
  { browse }: ApiClient,
  { snapshots, begins }: { readonly snapshots: readonly string[]; readonly begins: string },
  signal: AbortSignal,
): Promise<RemovedUsers> => {
  for (const snapshot of snapshots) {
    const names: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null && names.length < MOST_LISTED; ) {
      const wish = {
        name: snapshot,
        prefix: NAMES + begins,
        change: 'removed',
        limit: MOST_LISTED - names.length,
      } as const;
      const page = await browse.diff.query(cursor === undefined ? wish : { ...wish, cursor }, { signal });
      names.push(...page.differences.map(({ path }) => path.slice(NAMES.length)));
      cursor = page.nextCursor;
    }
    if (names.length > 0) return { snapshot, names };
  }
  return { snapshot: snapshots.at(-1) ?? '', names: [] };
};

/** Who that was, and what the replica would do. */
export const planComeback = async (
  { browse, recordRestore }: ApiClient,
  { snapshot: name, userName }: { readonly snapshot: string; readonly userName: string },
  signal: AbortSignal,
) => {
  const read = async (path: string) =>
    (await browse.get.query({ name, path }, { signal })).record.value as Readonly<Record<string, unknown>> | null;
  const path = `access/users/${String((await read(NAMES + userName))?.['id'])}`;
  const [user, plan] = await Promise.all([read(path), recordRestore.plan.mutate({ name, paths: [path] }, { signal })]);
  const reason = plan.records[0]?.reason ?? 'the user already exists';
  return {
    role: String(user?.['role']),
    isDisabled: user?.['isDisabled'] === true,
    refusal: plan.counts.create === 1 ? null : `The user cannot be restored: ${reason}.`,
    input: { name, paths: [path], revision: plan.live.revision },
  };
};
