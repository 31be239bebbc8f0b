/** Stores the saved SSH public keys. One record holds all keys of a user, so that one write enforces their limits. */
import { SshKeySchema } from '@quorate/core/api/cloud-init';
import * as z from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../platform/store/records';

const StoredSshKeySchema = SshKeySchema.extend({
  /** The manifest set that created the key and may prune it. */
  createdBySet: z.string().optional(),
});
export type StoredSshKey = z.infer<typeof StoredSshKeySchema>;
// @stored etcd/compute/ssh-keys
export const SshKeysRecordSchema = z.object({ v: z.literal(1), keys: z.array(StoredSshKeySchema) });
export const sshKeysCodec = createCodec(SshKeysRecordSchema);

/** Creates the store. The ID of a record is the ID of its user. */
export const createSshKeysStore = (etcd: RecordsEtcd) =>
  createRecords(etcd, { schema: SshKeysRecordSchema, ...keysForKind('compute/ssh-keys') });
