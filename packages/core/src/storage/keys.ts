/**
 * Names the Ceph users of the replicated storage's pool, and decides which ones to delete. See "Keys" in
 * apps/daemon/src/modules/storage/replicated/DESIGN.md.
 */

/** The user that all hosts share in a cluster that version 0.5.0 has set up. */
export const SHARED_USER = 'quorate';
/** The user whose key is in the pool's record and in recovery kits. Nodes do not get it. */
export const RECOVERY_USER = 'quorate-recovery';
/** Matches these two users and those of the hosts, and none that an administrator is likely to create. */
export const POOL_USER_PATTERN = /^quorate(-recovery|\.[\w.-]{1,47}\.[0-9a-f]{8})?$/;

const ID_LENGTH = 8;

/** A user's name has at most 64 characters. */
const toPrefix = (node: string): string => `quorate.${node.slice(0, 47)}.`;

/** `digest` is hexadecimal, and differs between hosts that have had the same name. */
export const toHostUser = (node: string, digest: string): string => toPrefix(node) + digest.slice(0, ID_LENGTH);

export type KeysView = {
  /** The users in Ceph that match `POOL_USER_PATTERN`. */
  readonly users: readonly string[];
  /** The users in the records of storage pools. */
  readonly storedUsers: readonly string[];
  /** The nodes that have a host, with the user that each gets. */
  readonly nodes: readonly { readonly name: string; readonly user: string; readonly isInPool: boolean }[];
  /** The names that nodes have had. A node that a restored cluster lacks is not among them. */
  readonly knownNames: readonly string[];
};

/** Each node of `unlessUsedOn` must first confirm that no guest uses the key. */
export type Revocation = { readonly user: string; readonly unlessUsedOn: readonly string[] };

/** Lists the users that no node of the pool gets anymore. */
export const planRevocations = ({ users, storedUsers, nodes, knownNames }: KeysView): Revocation[] => {
  const current = nodes.flatMap(({ user, isInPool }) => (isInPool ? user : []));
  return users.flatMap((user) => {
    if (user === RECOVERY_USER || storedUsers.includes(user) || current.includes(user)) return [];
    // A node that has not fetched its own key would start its next guest with the shared one.
    if (user === SHARED_USER)
      return current.every((own) => users.includes(own)) ? { user, unlessUsedOn: nodes.map(({ name }) => name) } : [];
    const isOwner = (name: string): boolean => user.slice(0, -ID_LENGTH) === toPrefix(name);
    const unlessUsedOn = nodes.map(({ name }) => name).filter(isOwner);
    return unlessUsedOn.length > 0 || knownNames.some(isOwner) ? { user, unlessUsedOn } : [];
  });
};
