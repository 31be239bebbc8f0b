/** Lets a replica and a node compare all signed copies of the node's VMs with one value. See `vmCalls.specs`. */
import { createHash } from 'node:crypto';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import type { SignedVm } from '@quorate/core/vms/signed-vm';

type StoredVm = {
  readonly spec: { readonly id: string };
  readonly fence: string;
  readonly signed?: Pick<SignedVm, 'digest' | 'order'> | undefined;
};

/** Combines the digests of signed copies, in any order. */
export const getCopiesDigest = (copies: readonly { readonly id: string; readonly digest: string }[]): string => {
  const lines = copies.map(({ id, digest }) => `${id} ${digest}`);
  return createHash('sha256').update(lines.sort().join('\n')).digest('hex');
};

/** Returns a node's response to `vmCalls.specs`, which omits the VMs if they have the digest `unlessDigest`. */
export const omitIfUnchanged = <Vm extends StoredVm>(vms: Vm[], unlessDigest: string | undefined) => {
  const copies = vms.map(({ spec, signed }) => ({ id: spec.id, digest: signed?.digest ?? '' }));
  if (unlessDigest === undefined || unlessDigest !== getCopiesDigest(copies)) return { vms };
  const tokens = vms.flatMap(({ fence, signed }) => [BigInt(fence), BigInt(signed?.order ?? 0)]);
  return { vms: [], unchanged: { highestToken: String(maxRevision([0n, ...tokens])) } };
};
