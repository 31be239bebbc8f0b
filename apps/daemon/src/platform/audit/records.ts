// The stored records of one class of the audit log, and the types that its writers share.

import { hash as hashOf } from 'node:crypto';
import { type AuditEntry, AuditEntrySchema } from '@quorate/core/audit/entry';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { createCodec, type ReadOptions, type RecordsEtcd } from '../store/records';

const HashSchema = z.string().regex(/^[0-9a-f]{64}$/);
// @stored etcd/audit-head etcd/data-audit-head etcd/denied-audit-head
export const HeadSchema = z.object({
  v: z.literal(1),
  seq: z.number().int().positive(),
  hash: HashSchema,
  totalBytes: z.number().int(),
});
/** The first retained entry, and the hash and `totalBytes` of the last deleted entry. Verification starts here. */
// @stored etcd/audit-anchor etcd/data-audit-anchor etcd/denied-audit-anchor
export const AnchorSchema = z.object({
  v: z.literal(1),
  firstSeq: z.number().int().positive(),
  prevHash: HashSchema,
  totalBytes: z.number().int(),
  trimmedAtMs: z.number().int(),
  by: z.string(),
});

/** The position of an entry in its chain. */
export type AuditHead = Pick<AuditEntry, 'seq' | 'hash' | 'totalBytes'>;
/** An entry without the fields that the store assigns. */
export type AuditDraft = Omit<AuditEntry, 'v' | 'class' | 'seq' | 'totalBytes' | 'prevHash' | 'hash'>;
/**
 * Additional comparisons and writes for an entry's transaction. After a failed comparison, `holds` receives the current
 * values of `reads`. If it returns false, the append gives up instead of retrying.
 */
export type AppendWith = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly reads: readonly string[];
  readonly holds: (reads: readonly (KeyValue | null)[]) => boolean;
};
/** The result of an append. If `ok` is false, the caller's own comparisons failed. */
export type Appended = { readonly ok: true } | { readonly ok: false; readonly reads: readonly (KeyValue | null)[] };

export const sha256Hex = (text: string): string => hashOf('sha256', text);

/** Keeps the top-level fields that a newer version has added, because the entry's hash covers them. */
export const entryCodec = createCodec(AuditEntrySchema.loose());
/** The codec of a pending entry, which has no position in a chain yet. Its key determines its class. */
// @stored etcd/audit-pending etcd/data-audit-pending etcd/denied-audit-pending
export const pendingCodec = createCodec(
  AuditEntrySchema.omit({ class: true, seq: true, totalBytes: true, prevHash: true, hash: true }).loose(),
);
export const headCodec = createCodec(HeadSchema);
export const anchorCodec = createCodec(AnchorSchema);

/** Reads a head or an anchor. Throws the same errors as `confirmedRead`. */
export const readKey = (etcd: RecordsEtcd, key: string, { signal }: ReadOptions): Promise<KeyValue | null> =>
  confirmedRead(etcd, () => etcd.get(key, signal ? { signal } : {}));
