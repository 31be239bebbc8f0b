/** Records as version 0.1.1 wrote them, one of each kind: every later version reads them, and loses nothing of them. */
import { CaRotationReportSchema, CaRotationSchema } from '@quorate/core/cluster/ca-rotation';
import { KeyRotationReportSchema, KeyRotationSchema } from '@quorate/core/cluster/key-rotation';
import { bytes, text } from '@quorate/etcd/testing/bytes';
import { describe, expect, it } from 'vitest';
import { formProblemOf } from '../../main/records';
import { CaRowSchema } from '../../modules/cluster/certificates/ca-store';
import { ClusterKeyRowSchema } from '../../modules/cluster/certificates/cluster-key-store';
import { ReplicaRowSchema } from '../../modules/cluster/membership/replicas-store';
import { createCodec } from './records';
import records from './testing/records-0.1.1.json';

const kvOf = ({ key, value }: { readonly key: string; readonly value: unknown }) => ({
  key,
  value: bytes(JSON.stringify(value)),
  createRevision: 1n,
  modRevision: 2n,
  lease: 0n,
});
/** Those whose form is not asked for when a snapshot is looked at. */
const others = {
  '/quorate/v1/ca': createCodec(CaRowSchema),
  '/quorate/v1/cluster-key': createCodec(ClusterKeyRowSchema),
  '/quorate/v1/replicas/': createCodec(ReplicaRowSchema),
  '/quorate/v1/ca-rotation': createCodec(CaRotationSchema),
  '/quorate/v1/ca-rotation-reports/': createCodec(CaRotationReportSchema),
  '/quorate/v1/cluster-key-rotation': createCodec(KeyRotationSchema),
  '/quorate/v1/cluster-key-rotation-reports/': createCodec(KeyRotationReportSchema),
};

describe('a record of version 0.1.1', () => {
  it.each(records.map((record) => [record.key, record] as const))('is read: %s', (_key, record) => {
    expect(formProblemOf(kvOf(record))).toBeNull();
  });

  it.each(Object.entries(others))('is read and written back whole: %s', (prefix, codec) => {
    const record = records.find(({ key }) => (prefix.endsWith('/') ? key.startsWith(prefix) : key === prefix));
    if (record === undefined) throw new Error(`there is no record below ${prefix}`);
    expect(JSON.parse(text(codec.encode(codec.decode(kvOf(record)).value as never)))).toMatchObject(
      record.value as object,
    );
  });
});
