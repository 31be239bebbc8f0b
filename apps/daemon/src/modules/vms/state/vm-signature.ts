/** Signs the copy of a VM's record that its node stores, and verifies the copies that nodes return. Pure. */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { MAX_FORMER_SIGNATURES, type SignedVm } from '@quorate/core/vms/signed-vm';
import { VmSpecSchema } from '@quorate/core/vms/vm';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import { SeedDigestsSchema } from '../../resources/definitions/seed-digests';
import type { VmRecord } from '../../resources/definitions/vm';

const ContentSchema = z.object({
  /** The only node that may report this copy. */
  node: z.string(),
  spec: VmSpecSchema,
  metadata: z.object({
    labels: z.record(z.string(), z.string()),
    description: z.string(),
    createdBySet: z.string().optional(),
  }),
  seedDigests: SeedDigestsSchema.optional(),
  /** Distinguishes the VM's project from another project with the same name. Null if the project has no record. */
  projectId: z.string().nullable(),
});
type SignedContent = z.infer<typeof ContentSchema>;
/** The content of a copy with a valid signature. */
export type VerifiedVm = SignedContent & { readonly order: bigint };
/** Why a node's copy is not trusted. */
export type SignatureProblem = 'unsigned' | 'invalid-signature' | 'other-node';
type ReportedCopy = { readonly id: string; readonly node: string; readonly signed: Partial<SignedVm> | undefined };

const getHmacKey = memoizeByObject((key: ClusterKey) => key.deriveKey('vm record'));

const computeSignature = (hmacKey: Buffer, { order, content }: Pick<SignedVm, 'order' | 'content'>): Buffer =>
  createHmac('sha256', hmacKey).update(`${order}\n${content}`).digest();

/** Returns the part of a record that its node stores. */
export const getSignedFields = ({ node, spec, metadata = {}, seedDigests }: VmRecord) => {
  const { labels = {}, description = '', createdBySet } = metadata;
  return { node, spec, metadata: { labels, description, createdBySet }, seedDigests };
};

/** Returns the digest of a record's signed copy. It omits the order, so that a restore or a task rewrites no copy. */
export const getVmDigest = ({ keyId }: ClusterKey, record: VmRecord, projectId: string | null): string =>
  createHash('sha256')
    .update(keyId)
    .update(canonicalJson({ ...getSignedFields(record), projectId }))
    .digest('hex');

/** Signs a record with HMAC-SHA256 and the current cluster key, and also with the latest former keys. */
export const signVm = (
  key: ClusterKey,
  record: VmRecord,
  { order, projectId }: Pick<VerifiedVm, 'order' | 'projectId'>,
): SignedVm => {
  const content = JSON.stringify({ ...getSignedFields(record), projectId });
  const signed = { order: String(order), content };
  const digest = getVmDigest(key, record, projectId);
  const signWith = (signer: ClusterKey): string => computeSignature(getHmacKey(signer), signed).toString('hex');
  const formerSignatures = (key.former ?? []).slice(0, MAX_FORMER_SIGNATURES).map(signWith);
  return { ...signed, digest, signature: signWith(key), ...(formerSignatures.length > 0 && { formerSignatures }) };
};

/** Verifies the copy that `node` has reported for the VM `id`, with the current and all former cluster keys. */
export const verifyVm = (key: ClusterKey, { id, node, signed }: ReportedCopy): VerifiedVm | SignatureProblem => {
  const { order, content, signature, formerSignatures = [] } = signed ?? {};
  if (order === undefined || content === undefined || signature === undefined) return 'unsigned';
  const isValid = [key, ...(key.former ?? [])].some((candidate) => {
    const expected = computeSignature(getHmacKey(candidate), { order, content });
    return [signature, ...formerSignatures].some((actual) => timingSafeEqual(expected, Buffer.from(actual, 'hex')));
  });
  const verified = isValid ? ContentSchema.safeParse(JSON.parse(content)).data : undefined;
  if (verified?.spec.id !== id) return 'invalid-signature';
  return verified.node === node ? { ...verified, order: BigInt(order) } : 'other-node';
};
