import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import type { ClusterCa } from '@quorate/pki/api';
import { createClusterCa } from '@quorate/pki/ca';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createCaStore } from '../certificates/ca-store';
import { reconcileCa } from './ca-row';

const NEVER = new AbortController().signal;

let server: TestEtcd;
let ca: ClusterCa;
let other: ClusterCa;
beforeAll(async () => {
  [server, ca, other] = await Promise.all([
    startTestEtcd({ address: '127.0.24.112' }),
    createClusterCa({ now: Date.now }),
    createClusterCa({ now: Date.now }),
  ]);
});
afterAll(() => server?.stop());
beforeEach(() => server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.ca }] }));

const reconcileAs = (local: ClusterCa, known: { trusted?: readonly string[]; former?: readonly string[] } = {}) =>
  reconcileCa(createCaStore(server.client), { ca: local, certFile: '/etc/quorate/ca.crt', ...known }, NEVER);
const reconcile = async (local: ClusterCa) => (await reconcileAs(local)).isNew;

describe('the CA on disk and the CA row', () => {
  it('agree from the first member on, which writes the row', async () => {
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

  it('agree also when three members begin together', async () => {
    // They write the very same: whose answer is lost may take the row for its own.
    expect(await Promise.all([reconcile(ca), reconcile(ca), reconcile(ca)])).toContain(true);
    expect(await reconcile(ca)).toBe(false);
  });

  it('that differ are CA_DIVERGED, which names file, row and both fingerprints, and changes neither', async () => {
    await reconcile(ca);
    await expect(reconcile(other)).rejects.toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringMatching(
        new RegExp(`/etc/quorate/ca.crt.*${other.fingerprint}.*recorded in etcd.*${ca.fingerprint}`),
      ),
      hint: expect.stringContaining('/etc/quorate/ca.crt'),
      data: { file: '/etc/quorate/ca.crt', fileFingerprint: other.fingerprint, rowFingerprint: ca.fingerprint },
    });
    expect((await createCaStore(server.client).get())?.fingerprint).toBe(ca.fingerprint);
  });

  it('may differ while one CA replaces the other and both are trusted', async () => {
    await reconcile(ca);
    expect(await reconcileAs(other, { trusted: [other.fingerprint, ca.fingerprint] })).toEqual({
      isNew: false,
      former: [],
    });
    expect((await createCaStore(server.client).get())?.fingerprint).toBe(ca.fingerprint);
  });

  it('come together again when the data are of the time before the CA was replaced', async () => {
    await reconcile(ca);
    expect(await reconcileAs(other, { former: [ca.fingerprint] })).toEqual({ isNew: false, former: [ca.fingerprint] });
    expect(await createCaStore(server.client).get()).toMatchObject({
      fingerprint: other.fingerprint,
      former: [ca.fingerprint],
    });
    // A voter that never knew the former CA learns of it from the row.
    expect(await reconcileAs(other)).toEqual({ isNew: false, former: [ca.fingerprint] });
    await expect(reconcile(ca)).rejects.toMatchObject({ code: 'CA_DIVERGED' });
  });

  it('never hold the private key in etcd', async () => {
    await reconcile(ca);
    expect(new TextDecoder().decode((await server.client.get(keys.ca))?.value)).not.toContain('PRIVATE KEY');
  });
});
