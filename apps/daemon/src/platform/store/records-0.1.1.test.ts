/** Checks that this version can read records written by version 0.1.1 (one of each kind) without losing fields. */
import { CaRotationReportSchema, CaRotationSchema } from '@quorate/core/cluster/ca-rotation';
import { KeyRotationReportSchema, KeyRotationSchema } from '@quorate/core/cluster/key-rotation';
import { bytes, text } from '@quorate/etcd/testing/bytes';
import { describe, expect, it } from 'vitest';
import { validateRecord } from '../../main/records';
import { CaRecordSchema } from '../../modules/cluster/certificates/ca-store';
import { ClusterKeyRecordSchema } from '../../modules/cluster/certificates/cluster-key-store';
import { ReplicaRecordSchema } from '../../modules/cluster/membership/replicas-store';
import { createCodec } from './records';
import records from './testing/records-0.1.1.json';

const toKeyValue = ({ key, value }: { readonly key: string; readonly value: unknown }) => ({
  key,
  value: bytes(JSON.stringify(value)),
  createRevision: 1n,
  modRevision: 2n,
  lease: 0n,
});
/** Codecs for the kinds that the snapshot record check does not validate. */
const uncheckedCodecs = {
  '/quorate/v1/ca': createCodec(CaRecordSchema),
  '/quorate/v1/cluster-key': createCodec(ClusterKeyRecordSchema),
  '/quorate/v1/replicas/': createCodec(ReplicaRecordSchema),
  '/quorate/v1/ca-rotation': createCodec(CaRotationSchema),
  '/quorate/v1/ca-rotation-reports/': createCodec(CaRotationReportSchema),
  '/quorate/v1/cluster-key-rotation': createCodec(KeyRotationSchema),
  '/quorate/v1/cluster-key-rotation-reports/': createCodec(KeyRotationReportSchema),
};

describe('records written by version 0.1.1', () => {
  it.each(records.map((record) => [record.key, record] as const))('decodes %s', (_key, record) => {
    expect(validateRecord(toKeyValue(record))).toBeNull();
  });

  it.each(Object.entries(uncheckedCodecs))('preserves all fields when rewriting %s', (prefix, codec) => {
    const record = records.find(({ key }) => (prefix.endsWith('/') ? key.startsWith(prefix) : key === prefix));
    if (record === undefined) throw new Error(`there is no record below ${prefix}`);
    expect(JSON.parse(text(codec.encode(codec.decode(toKeyValue(record)).value as never)))).toMatchObject(
      record.value as object,
    );
  });
});
