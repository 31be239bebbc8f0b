/**
 * The signed copy of a VM's record that the VM's node stores. The node cannot verify or change the copy. It returns the
 * copy to a cluster that has lost the record. See "Signed records" in the DESIGN.md of the daemon's VM service.
 */
import * as z from 'zod';

const Sha256Schema = z.string().regex(/^[0-9a-f]{64}$/);
const MAX_CONTENT_LENGTH = 512 * 1_024;
export const MAX_FORMER_SIGNATURES = 16;

export const SignedVmSchema = z.object({
  /** The fencing token of the record's revision. A copy never replaces one with a higher order. */
  order: z.string().regex(/^\d{1,20}$/),
  /** Identifies the signed values and the key, so that a replica can tell whether a node's copy is current. */
  digest: Sha256Schema,
  /** JSON text. It is signed as text, so the signature also covers fields that a node does not know. */
  content: z.string().max(MAX_CONTENT_LENGTH),
  signature: Sha256Schema,
  /** The signatures of the former cluster keys, for a cluster that is rebuilt with an older recovery kit. */
  formerSignatures: z.array(Sha256Schema).max(MAX_FORMER_SIGNATURES).optional(),
});
export type SignedVm = z.infer<typeof SignedVmSchema>;

/** Returns the copy that a node must keep. It is `stored` itself if nothing has changed. */
export const chooseSignedVm = (stored: SignedVm | undefined, received: SignedVm | undefined): SignedVm | undefined => {
  if (stored === undefined || received === undefined) return received ?? stored;
  const isOlder = BigInt(received.order) < BigInt(stored.order);
  return isOlder || received.signature === stored.signature ? stored : received;
};
