/** The fake replica's users and sessions. This is the real access service with in-memory stores. */

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SessionResponse } from '@quorate/core/api/session';
import type { RecordEvent } from '@quorate/core/events/event';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import type { AccessPorts } from '../../../modules/access/access';
import { createAccessService } from '../../../modules/access/access';
import { createMemoryAccessStores } from '../../../modules/access/testing/memory-access-stores';
import { createPasswordHasher } from '../../../modules/access/users/password-hash';
import { actor } from '../fake-access';

const LOCAL_ACTOR = actor({ kind: 'admin-socket', name: 'local administrator', id: null, from: 'admin-socket' });
export const ADMINISTRATOR = { name: 'ada', password: 'four grey herons' } as const;
export const VIEWER = { name: 'vera', password: 'lanterns over the harbour' } as const;

export type FakeUsers = {
  readonly ports: AccessPorts;
  /** An administrator's API token, or "" if setup has not been done. */
  readonly apiToken: string;
  /** The secret that setup requires, or "" if setup is done. */
  readonly setupSecret: string;
  readonly close: () => Promise<void>;
};

type FakeUsersOptions = {
  readonly isSetUp: boolean;
  readonly extraUsers: number;
  readonly replicas: () => SessionResponse['replicas'];
  readonly recordEvent: RecordEvent;
  readonly clusterId: string;
};

/** Starts the access service. If `isSetUp` is true, it also creates the administrator and the extra users. */
export const startFakeUsers = async ({ isSetUp, extraUsers, ...deps }: FakeUsersOptions): Promise<FakeUsers> => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-fake-replica-'));
  const clusterKey = clusterKeyFromBytes(Buffer.alloc(32, 5));
  const stopped = new AbortController();
  const stores = createMemoryAccessStores();
  const service = createAccessService({
    proxySettings: DIRECT,
    ...deps,
    stores,
    clock: systemClock,
    logger: silentLogger,
    key: () => clusterKey,
    dataDir,
    memberName: deps.replicas().find(({ isSelf }) => isSelf)?.name ?? '',
    announceSetup: () => undefined,
    hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
  });
  service.start(stopped.signal);
  await service.catchUp(stopped.signal);
  await service.ensureSetup(stopped.signal);
  const setupSecret = (await readFile(join(dataDir, 'setup-secret'), 'utf8')).trim();
  const { authenticate, session, account, users, sessions, apiTokens, projectMembers } = service;
  const setUp = async (): Promise<string> => {
    const { name: userName, password } = ADMINISTRATOR;
    await session.setup(
      { secret: setupSecret, userName, displayName: 'Ada', password },
      { from: '127.0.0.1', agent: 'curl/8.5.0' },
      stopped.signal,
    );
    for (let number = 1; number <= extraUsers; number += 1) {
      const names = { id: `crowd${number}`, userName: `user${number}`, displayName: `User ${number}` };
      stores.seedUser({
        v: 1,
        ...names,
        role: 'viewer',
        isDisabled: false,
        oidcSubject: null,
        createdAtMs: systemClock.now(),
        createdBy: userName,
      });
    }
    const idempotency = { seed: () => Buffer.alloc(32, 7), isRetry: false };
    return (
      await apiTokens.create(
        { name: 'automation', role: 'admin', ttl: null },
        { actor: LOCAL_ACTOR, idempotency, signal: stopped.signal },
      )
    ).plaintext;
  };
  return {
    ports: { authenticate, session, account, users, sessions, apiTokens, projectMembers },
    apiToken: isSetUp ? await setUp() : '',
    setupSecret: isSetUp ? '' : setupSecret,
    close: async () => {
      stopped.abort();
      // Retry, because the stopped service may still be writing a file.
      await rm(dataDir, { recursive: true, force: true, maxRetries: 5 });
    },
  };
};
