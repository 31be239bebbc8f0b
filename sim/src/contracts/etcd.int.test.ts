import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { freePorts } from '@quorate/etcd/testing/free-port';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { etcdContract } from './etcd';
import { type EtcdSubject, startEtcdSubject } from './etcd-subject';

describe('real etcd', () => {
  let subject: EtcdSubject;

  beforeAll(async () => {
    subject = await startEtcdSubject({
      directory: await mkdtemp(join(tmpdir(), 'quorate-contract-')),
      binaries: { etcd: findEtcdTool('etcd'), etcdutl: findEtcdTool('etcdutl'), path: testPath() },
      ports: await freePorts('127.0.0.1', 8),
    });
  });

  afterAll(async () => {
    await subject.stop();
    await rm(subject.directory, { recursive: true, force: true });
  });

  for (const [title, run] of Object.entries(etcdContract)) it(title, () => run(subject));
});
