/** Builds the stored records that the tests of a review compare. */
import type { KeyValue } from '@quorate/etcd/api';
import { pathToKey } from '../../../../platform/store/walk-records';
import type { ApiTokenRecord } from '../../../access/definitions/api-token';
import type { CredentialsRecord, PasskeyRecord, UserRecord } from '../../../access/definitions/user';
import { makeCredentials, makeUser } from '../../record-restore/testing/restorable-fixtures';
import type { DataSet } from '../data-sets';

/** JSON records by path. */
export type Records = Readonly<Record<string, unknown>>;

/** Converts records to a data set in which every record was written at `revision`. */
export const toDataSet = (records: Records, revision = 1n): DataSet =>
  new Map(
    Object.entries(records).map(([path, record]): [string, KeyValue] => {
      const key = pathToKey(path);
      const value = Buffer.from(JSON.stringify(record));
      return [key, { key, value, createRevision: revision, modRevision: revision, lease: 0n }];
    }),
  );

export const user = (id: string, fields: Partial<UserRecord> = {}, secrets: Partial<CredentialsRecord> = {}) => ({
  [`access/users/${id}`]: makeUser(id, fields),
  [`access/credentials/${id}`]: makeCredentials(id, secrets),
  [`access/user-names/name-${id}`]: { v: 1, id },
});

export const passkey = (name: string): PasskeyRecord => ({
  credentialId: name,
  publicKey: 'key',
  counter: 0,
  rpId: 'example.com',
  origin: 'https://example.com',
  isVerifying: true,
  name,
  createdAtMs: 1,
  lastUsedAtMs: null,
});

const ISSUED = { v: 1, sha256: 'a'.repeat(64), createdAtMs: 1, createdBy: 'ada', revokedAtMs: null };

export const apiToken = (id: string, fields: Partial<ApiTokenRecord> = {}) => ({
  [`access/api-tokens/${id}`]: {
    ...ISSUED,
    id,
    name: 'ci',
    role: 'operator',
    scopes: null,
    ownerId: null,
    expiresAtMs: null,
    lastUsedAtMs: null,
    lastUsedFrom: null,
    ...fields,
  },
});

export const joinToken = (id: string, fields: object = {}) => ({
  [`join-tokens/${id}`]: {
    ...ISSUED,
    id,
    kind: 'cluster',
    name: null,
    expiresAtMs: 9,
    maxUses: 1,
    uses: [],
    ...fields,
  },
});

export const vm = (name: string, { id = name, labels = {} }: { id?: string; labels?: object } = {}) => ({
  [`compute/vms/${name}`]: { metadata: { labels }, node: 'n1', spec: { id, name, project: 'default', nics: [] } },
});

export const securityGroup = (name: string, spec: object) => ({
  [`compute/security-groups/${name}`]: { project: 'default', spec },
});

export const network = (name: string, deny: readonly string[]) => ({
  [`compute/networks/${name}`]: { rules: { allow: [], deny } },
});
