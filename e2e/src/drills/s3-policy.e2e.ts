/** Runs the object store client against Ceph's gateway, with a key that has only the statements of the guide. */

import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import {
  CreateMultipartUploadCommand,
  ListMultipartUploadsCommand,
  PutBucketLifecycleConfigurationCommand,
} from '@aws-sdk/client-s3';
import { findLifecycleProblems } from '@quorate/core/cluster-backups/snapshots/bucket-lifecycle';
import type { ObjectHistory } from '@quorate/core/cluster-backups/snapshots/bucket-rollback';
import type { LockSettings } from '@quorate/core/cluster-backups/snapshots/object-lock';
import { HOUR_MS } from '@quorate/core/units';
import { openObjectStore } from '@quorate/host/object-store';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { findCodeBlocks, readDocuments } from '../../../scripts/lib/documents.mjs';
import { type CephGateway, hasCephGateway, startCephGateway } from '../harness/ceph-gateway';
import { testDir } from '../harness/paths';

/** This size needs a multipart upload. */
const CONTENT = randomBytes(9 * 2 ** 20 + 1);
const pass = createTestPass(new AbortController().signal);

describe.runIf(hasCephGateway())('the published S3 policy', { timeout: 60_000 }, () => {
  const dir = testDir('s3-policy');
  let gateway: CephGateway;
  beforeAll(async () => {
    gateway = await startCephGateway({ dir, address: '127.0.230.2' });
  }, 240_000);
  afterAll(async () => {
    await gateway?.close();
    rmSync(dir, { recursive: true, force: true });
  });

  const open = async (bucket: string, statementIds: readonly string[], lock?: LockSettings) => {
    await gateway.createBucket(bucket, { hasObjectLock: lock !== undefined });
    await gateway.grant(bucket, statementIds);
    const connection = { region: 'us-east-1', pathStyle: true, caPem: null, proxySettings: DIRECT };
    const store = await openObjectStore({ ...gateway.access, ...connection, bucket, lock });
    onTestFinished(store.close);
    const upload = (key: string) =>
      store.putStream(
        key,
        { content: Readable.from([CONTENT]), sizeBytes: CONTENT.length },
        { pace: async () => undefined, signal: pass },
      );
    return { ...store, upload };
  };

  it('allows large uploads, reads, listings and deletions, but only below the prefix', async () => {
    const store = await open('plain', ['Bucket', 'Objects']);
    await store.upload('prod/a/large');
    expect((await buffer(store.get('prod/a/large', pass))).equals(CONTENT)).toBe(true);
    expect(await store.listFolders('prod/', pass)).toEqual(['a']);
    expect(await store.readBucketLock(pass)).toMatchObject({ isEnabled: false });
    await store.remove('prod/a/large', pass);
    expect(await store.list('prod/', pass)).toEqual([]);
    expect(await store.getText('prod/a/large', pass)).toBeNull();
    await expect(store.putText('other/a', '{}', pass)).rejects.toMatchObject({ code: 'OBJECT_STORE_DENIED' });
  });

  it('allows the cleanup of abandoned uploads', async () => {
    const Bucket = 'abandoned';
    const store = await open(Bucket, ['Bucket', 'Objects']);
    await gateway.owner.send(new CreateMultipartUploadCommand({ Bucket, Key: 'prod/large' }));
    await store.abortIncompleteUploads('prod/', { beforeMs: Date.now() + HOUR_MS, signal: pass });
    expect((await gateway.owner.send(new ListMultipartUploadsCommand({ Bucket }))).Uploads ?? []).toEqual([]);
  });

  it('allows checking that a versioned bucket has the published lifecycle rule', async () => {
    const Bucket = 'versioned';
    const store = await open(Bucket, ['Bucket', 'Objects'], { mode: 'compliance', periodMs: 0 });
    const findProblems = async () =>
      findLifecycleProblems((await store.readLifecycle(pass)) ?? expect.fail('access was denied'), ['prod/id/']);
    expect(await findProblems()).toEqual(['keeps-versions']);
    const blocks = [...readDocuments().values()].flatMap((text) => findCodeBlocks(text));
    const rule = blocks.find(({ text }) => text.includes('NoncurrentVersionExpiration'))?.text ?? '';
    const LifecycleConfiguration = JSON.parse(rule);
    await gateway.owner.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration }));
    expect(await findProblems()).toEqual([]);
  });

  it('allows locking objects, and recovering them from their versions', async () => {
    const lock = { mode: 'compliance', periodMs: HOUR_MS } as const;
    const store = await open('locked', ['Bucket', 'Objects', 'ObjectLock'], lock);
    const key = 'prod/large';
    await store.upload(key);
    const untilMs = Math.ceil(Date.now() / HOUR_MS + 5) * HOUR_MS;
    expect(await store.extendLock(key, { mode: lock.mode, untilMs }, pass)).toBe(untilMs);
    await store.remove(key, pass);

    await gateway.grant('locked', ['Bucket', 'Objects', 'ObjectLock', 'BucketRecovery']);
    expect(await store.isVersioned(pass)).toBe(true);
    const histories: ObjectHistory[] = [];
    await store.listVersions('prod/', (history) => histories.push(history), pass);
    const version = histories[0]?.versions[0] ?? expect.fail('the object has no version');
    await expect(store.removeVersion(key, version.id, pass)).rejects.toMatchObject({ code: 'OBJECT_STORE_DENIED' });
    await store.removeVersion(key, histories[0]?.markers[0]?.id ?? '', pass);
    await store.copyVersion(key, version, pass);
    expect((await buffer(store.get(key, pass))).equals(CONTENT)).toBe(true);
  });
});
