/**
 * Finds deleted users by comparing the username index of a cluster backup with the live data, and plans the restore of
 * one user.
 */
import type { ApiClient } from '../../lib/api-context';

const USER_NAME_INDEX_PREFIX = 'access/user-names/';
/** The maximum number of users to list. Other users can be found with a name prefix. */
export const MAX_LISTED_USERS = 50;

export type RemovedUsers = { readonly snapshot: string; readonly names: readonly string[] };

/**
 * Returns the deleted users of the first backup in `snapshots` that has any. If none has any, returns the last backup
 * with an empty list.
 */
export const findRemovedUsers = async (
  { browse }: ApiClient,
  { snapshots, namePrefix }: { readonly snapshots: readonly string[]; readonly namePrefix: string },
  signal: AbortSignal,
): Promise<RemovedUsers> => {
  for (const snapshot of snapshots) {
    const names: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null && names.length < MAX_LISTED_USERS; ) {
      const input = {
        name: snapshot,
        prefix: USER_NAME_INDEX_PREFIX + namePrefix,
        change: 'removed',
        limit: MAX_LISTED_USERS - names.length,
      } as const;
      const page = await browse.diff.query(cursor === undefined ? input : { ...input, cursor }, { signal });
      names.push(...page.differences.map(({ path }) => path.slice(USER_NAME_INDEX_PREFIX.length)));
      cursor = page.nextCursor;
    }
    if (names.length > 0) return { snapshot, names };
  }
  return { snapshot: snapshots.at(-1) ?? '', names: [] };
};

/**
 * Reads a deleted user from a backup and plans the restore. Returns the user's role and state, the reason if the user
 * cannot be restored, and the input for `recordRestore.start`.
 */
export const planUserRestore = async (
  { browse, recordRestore }: ApiClient,
  { snapshot: name, userName }: { readonly snapshot: string; readonly userName: string },
  signal: AbortSignal,
) => {
  const readRecord = async (path: string) =>
    (await browse.get.query({ name, path }, { signal })).record.value as Readonly<Record<string, unknown>> | null;
  const path = `access/users/${String((await readRecord(USER_NAME_INDEX_PREFIX + userName))?.['id'])}`;
  const [user, plan] = await Promise.all([
    readRecord(path),
    recordRestore.plan.mutate({ name, paths: [path] }, { signal }),
  ]);
  const reason = plan.records[0]?.reason ?? 'the user already exists';
  return {
    role: String(user?.['role']),
    isDisabled: user?.['isDisabled'] === true,
    disabledReason: plan.counts.create === 1 ? null : `The user cannot be restored: ${reason}.`,
    input: { name, paths: [path], revision: plan.live.revision },
  };
};
