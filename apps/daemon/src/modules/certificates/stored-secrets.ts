/**
 * Lists the records in etcd that contain long-lived secrets, which a cluster key rotation re-encrypts. A new field that
 * is encrypted with the cluster key must be added here, unless it expires. See DESIGN.md in this directory.
 */

import { ChannelRecordSchema, channelContext } from '@quorate/core/alerts/channel';
import { bmcPasswordContext } from '@quorate/core/api/host-bmc';
import { BackupPolicyRecordSchema, policySecretContext } from '@quorate/core/cluster-backups/snapshots/catalog';
import { settingSecretContext } from '@quorate/core/config/cluster-settings';
import { cephSecretContext } from '@quorate/core/storage/rbd';
import { repositoryPasswordContext, retainedBucketContext } from '@quorate/core/vm-backups/repository-calls';
import type { KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys, keysForKind } from '../../platform/store/keys';
import { type Codec, createCodec, tryDecode } from '../../platform/store/records';
import { credentialsCodec } from '../access/definitions/user';
import { totpEncryptionContext } from '../access/sessions/two-factor-codes';
import { scheduleCodec } from '../jobs/schedules/store';
import { payloadContext } from '../jobs/store/payload-vault';
import { settingsCodec } from '../settings/store';
import { ACME_CONTEXTS, acmeSettingsCodec, acmeStateCodec, uploadedCodec } from './acme/store';

/** Returns the secret encrypted with the new key, or the same text if the secret is to be left as it is. */
export type Reencrypt = (ciphertext: string, context: string) => string;

export type SecretKind = {
  readonly prefix: string;
  /** Returns the new value of a record, or null if the record needs no change or cannot be decoded. */
  readonly rewrite: (kv: KeyValue, reencrypt: Reencrypt) => Uint8Array | null;
};

/** The part of a storage pool's record that a rotation needs. The resources module, a higher layer, defines the rest. */
const poolCodec = createCodec(
  z.looseObject({
    v: z.literal(1),
    place: z.looseObject({ name: z.string() }),
    encryptedSecret: z.string().optional(),
  }),
);
/** The same for the record of a VM backup repository. */
const repositoryCodec = createCodec(
  z.looseObject({
    v: z.literal(1),
    id: z.string(),
    project: z.string(),
    password: z.string(),
    nextPassword: z.string().optional(),
    retainedBucket: z.looseObject({ ciphertext: z.string() }).optional(),
  }),
);
/** The same for the record of a host's BMC. */
const bmcCodec = createCodec(z.looseObject({ v: z.literal(1), name: z.string(), ciphertext: z.string() }));

const defineKind = <T>(
  prefix: string,
  codec: Codec<T>,
  mapSecrets: (record: T, reencrypt: Reencrypt) => T,
): SecretKind => ({
  prefix,
  rewrite: (kv, reencrypt) => {
    const record = tryDecode(codec, kv);
    if (record === null) return null;
    const next = mapSecrets(record, reencrypt);
    return JSON.stringify(next) === JSON.stringify(record) ? null : codec.encode(next);
  },
});

export const SECRET_KINDS: readonly SecretKind[] = [
  defineKind(keys.credentials(''), credentialsCodec, (record, reencrypt) => {
    const { twoFactor, pending } = record;
    const context = totpEncryptionContext(record.id);
    return {
      ...record,
      twoFactor: twoFactor && { ...twoFactor, ciphertext: reencrypt(twoFactor.ciphertext, context) },
      pending: pending && { ...pending, ciphertext: reencrypt(pending.ciphertext, context) },
    };
  }),
  defineKind(keys.schedules, scheduleCodec, (record, reencrypt) => {
    const { kind, ciphertext } = record.job;
    return { ...record, job: { ...record.job, ciphertext: ciphertext && reencrypt(ciphertext, payloadContext(kind)) } };
  }),
  defineKind(keysForKind('alerts/channels').prefix, createCodec(ChannelRecordSchema), (record, reencrypt) => ({
    ...record,
    ciphertext: reencrypt(record.ciphertext, channelContext(record.name)),
  })),
  defineKind(keysForKind('hosts/bmcs').prefix, bmcCodec, (record, reencrypt) => ({
    ...record,
    ciphertext: reencrypt(record.ciphertext, bmcPasswordContext(record.name)),
  })),
  defineKind(keys.acmeSettings, acmeSettingsCodec, (record, reencrypt) => ({
    ...record,
    ciphertext: reencrypt(record.ciphertext, ACME_CONTEXTS.settings),
  })),
  defineKind(keys.acmeState, acmeStateCodec, (record, reencrypt) => {
    const { account, certificate } = record;
    return {
      ...record,
      account: account && { ...account, ciphertext: reencrypt(account.ciphertext, ACME_CONTEXTS.account) },
      certificate: certificate && { ...certificate, ciphertext: reencrypt(certificate.ciphertext, ACME_CONTEXTS.key) },
    };
  }),
  defineKind(keys.acmeUploaded, uploadedCodec, (record, reencrypt) => ({
    ...record,
    ciphertext: reencrypt(record.ciphertext, ACME_CONTEXTS.key),
  })),
  defineKind(keys.clusterSettings, settingsCodec, (record, reencrypt) => ({
    ...record,
    secrets: Object.fromEntries(
      Object.entries(record.secrets).map(([key, secret]) => [key, reencrypt(secret, settingSecretContext(key))]),
    ),
  })),
  // The edit ID must not change, because a new one confirms a lower retention after a restore.
  defineKind(keys.backupPolicy, createCodec(BackupPolicyRecordSchema), (record, reencrypt) => {
    if (record.place === undefined) return record;
    const { s3, ping_url: pingUrl } = record.place;
    const place = {
      ...record.place,
      s3: s3 && { ...s3, secret_access_key: reencrypt(s3.secret_access_key, policySecretContext('s3')) },
      ping_url: pingUrl && reencrypt(pingUrl, policySecretContext('ping')),
    };
    return { ...record, place };
  }),
  defineKind(keysForKind('compute/pools').prefix, poolCodec, (record, reencrypt) => ({
    ...record,
    encryptedSecret: record.encryptedSecret && reencrypt(record.encryptedSecret, cephSecretContext(record.place.name)),
  })),
  defineKind(keysForKind('compute/backup-repositories').prefix, repositoryCodec, (record, reencrypt) => {
    const { id, password, nextPassword, retainedBucket: bucket } = record;
    const context = repositoryPasswordContext(record.project);
    return {
      ...record,
      password: reencrypt(password, context),
      nextPassword: nextPassword && reencrypt(nextPassword, context),
      retainedBucket: bucket && { ...bucket, ciphertext: reencrypt(bucket.ciphertext, retainedBucketContext(id)) },
    };
  }),
];
