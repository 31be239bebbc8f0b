// Tests the startup comparison of the CA on disk with the CA record, against a real etcd.

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createClusterCa } from '@quorate/pki/ca';
import type { ClusterCa } from '@quorate/pki/types';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createCaStore } from '../../certificates/ca-store';
import { reconcileCa } from './reconcile-ca';

const NEVER = new AbortController().signal;

let server: ServiceEtcd;
let ca: ClusterCa;
let otherCa: ClusterCa;
beforeAll(async () => {
  [server, ca, otherCa] = await Promise.all([
    startServiceEtcd({ address: '127.0.24.112' }),
    createClusterCa({ now: Date.now }),
    createClusterCa({ now: Date.now }),
  ]);
});
afterAll(() => server?.stop());
beforeEach(() => server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.ca }] }));

const reconcileAs = (
  localCa: ClusterCa,
  fingerprints: { trusted?: readonly string[]; former?: readonly string[] } = {},
) =>
  reconcileCa(createCaStore(server.client), { ca: localCa, certFile: '/etc/quorate/ca.crt', ...fingerprints }, NEVER);
const reconcile = async (localCa: ClusterCa) => (await reconcileAs(localCa)).isNew;

describe('reconcileCa', () => {
  it('creates the CA record on the first member and accepts it afterward', async () => {
    expect(await reconcile(ca)).toBe(true);
    expect(await createCaStore(server.client).get()).toEqual({
      v: 1,
      certPem: ca.certPem,
      fingerprint: ca.fingerprint,
      clusterId: ca.clusterId,
    });
    expect(await reconcile(ca)).toBe(false);
    expect(await reconcile({ ...ca, keyPem: null })).toBe(false);
  });

  it('succeeds when three members start concurrently', async () => {
    // All three write the same value, so a member whose response is lost may also conclude that it created the record.
    expect(await Promise.all([reconcile(ca), reconcile(ca), reconcile(ca)])).toContain(true);
    expect(await reconcile(ca)).toBe(false);
  });

  it('fails with CA_DIVERGED if the CAs differ, reports the file and both fingerprints, and keeps the record', async () => {
    await reconcile(ca);
    await expect(reconcile(otherCa)).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringMatching(
        new RegExp(`/etc/quorate/ca.crt.*${otherCa.fingerprint}.*recorded in etcd.*${ca.fingerprint}`),
      ),
      hint: expect.stringContaining('/etc/quorate/ca.crt'),
      data: { file: '/etc/quorate/ca.crt', fileFingerprint: otherCa.fingerprint, rowFingerprint: ca.fingerprint },
    });
    expect((await createCaStore(server.client).get())?.fingerprint).toBe(ca.fingerprint);
  });

  it('accepts a different CA in the record while both CAs are trusted during a rotation', async () => {
    await reconcile(ca);
    expect(await reconcileAs(otherCa, { trusted: [otherCa.fingerprint, ca.fingerprint] })).toEqual({
      isNew: false,
      former: [],
    });
    expect((await createCaStore(server.client).get())?.fingerprint).toBe(ca.fingerprint);
  });

  it('replaces the CA in the record if the data predates a CA rotation', async () => {
    await reconcile(ca);
    expect(await reconcileAs(otherCa, { former: [ca.fingerprint] })).toEqual({
      isNew: false,
      former: [ca.fingerprint],
    });
    expect(await createCaStore(server.client).get()).toMatchObject({
      fingerprint: otherCa.fingerprint,
      former: [ca.fingerprint],
    });
    // A voter that never knew the former CA learns its fingerprint from the record.
    expect(await reconcileAs(otherCa)).toEqual({ isNew: false, former: [ca.fingerprint] });
    await expect(reconcile(ca)).rejects.toMatchObject({ code: 'CA_DIVERGED' });
  });

  it('never stores the private key in etcd', async () => {
    await reconcile(ca);
    expect(new TextDecoder().decode((await server.client.get(keys.ca))?.value)).not.toContain('PRIVATE KEY');
  });
});
