/** Tracks the addresses that have been admitted to Ceph's ports, so that they can be revoked. */

export type AdmittedAddress = { readonly node: string; readonly address: string };

type Admissions = {
  /** The list to store: every address that a node has had, with the oldest former addresses left out. */
  readonly admitted: AdmittedAddress[];
  /** The addresses whose open connections must be dropped. */
  readonly revoked: string[];
  /** The former nodes. A node that a restored cluster lacks is not among them, because its list lacks that node too. */
  readonly deletedNodes: string[];
};

const MAX_FORMER_ADDRESSES = 256;

/**
 * Updates the stored list.
 *
 * @param current - The addresses of every node. A node whose addresses are unknown has none, and keeps its earlier ones.
 */
export const trackAdmissions = (
  stored: readonly AdmittedAddress[],
  current: ReadonlyMap<string, readonly string[]>,
): Admissions => {
  const isFormer = ({ node, address }: AdmittedAddress): boolean => {
    const addresses = current.get(node);
    return addresses === undefined || (addresses.length > 0 && !addresses.includes(address));
  };
  const added = [...current].flatMap(([node, addresses]) =>
    [...new Set(addresses)]
      .filter((address) => !stored.some((entry) => entry.node === node && entry.address === address))
      .map((address) => ({ node, address })),
  );
  const former = stored.filter(isFormer).slice(-MAX_FORMER_ADDRESSES);
  const kept = [...stored.filter((entry) => !isFormer(entry)), ...added];
  return {
    admitted: [...former, ...kept],
    revoked: former.flatMap(({ address }) => (kept.some((entry) => entry.address === address) ? [] : address)),
    deletedNodes: [...new Set(former.flatMap(({ node }) => (current.has(node) ? [] : node)))],
  };
};
