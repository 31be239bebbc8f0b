/** Who may sign in at the played replica: the room `access` itself, over stores in memory. */

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SessionAnswer } from '@quorate/core/api/session';
import type { RecordEvent } from '@quorate/core/events/event';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openClusterKey } from '@quorate/pki/seal';
import type { AccessPorts } from '../../../modules/access/access';
import { createAccessRoom } from '../../../modules/access/access';
import { createMemoryAccessStores } from '../../../modules/access/testing/memory-access-stores';
import { createPasswordHasher } from '../../../modules/access/users/password-hash';
import { actor } from '../fake-access';

const HOST = actor({ kind: 'admin-socket', name: 'local administrator', id: null, from: 'admin-socket' });
export const ADMINISTRATOR = { name: 'ada', password: 'four grey herons' } as const;
export const VIEWER = { name: 'vera', password: 'lanterns over the harbour' } as const;

export type PlayedPeople = {
  readonly ports: AccessPorts;
  /** An API token of an administrator; empty before set-up. */
  readonly apiToken: string;
  /** What set-up asks for; empty when it is done. */
  readonly setupSecret: string;
  readonly close: () => Promise<void>;
};

type Given = {
  readonly isSetUp: boolean;
  readonly crowd: number;
  readonly replicas: () => SessionAnswer['replicas'];
  readonly recordEvent: RecordEvent;
  readonly clusterId: string;
};

export const playPeople = async ({ isSetUp, crowd, ...given }: Given): Promise<PlayedPeople> => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-played-'));
  const clusterKey = openClusterKey(Buffer.alloc(32, 5));
  const stopped = new AbortController();
  const stores = createMemoryAccessStores();
  const room = createAccessRoom({
    proxySettings: DIRECT,
    ...given,
    stores,
    clock: systemClock,
    logger: silentLogger,
    key: () => clusterKey,
    dataDir,
    memberName: given.replicas().find(({ isSelf }) => isSelf)?.name ?? '',
    announceSetup: () => undefined,
    hasher: createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } }),
  });
  room.start(stopped.signal);
  await room.catchUp(stopped.signal);
  await room.ensureSetup(stopped.signal);
  const setupSecret = (await readFile(join(dataDir, 'setup-secret'), 'utf8')).trim();
  const { authenticate, session, account, users, sessions, apiTokens } = room;
  const setUp = async (): Promise<string> => {
    const { name: userName, password } = ADMINISTRATOR;
    await session.setup(
      { secret: setupSecret, userName, displayName: 'Ada', password },
      { from: '127.0.0.1', agent: 'curl/8.5.0' },
      stopped.signal,
    );
    for (let number = 1; number <= crowd; number += 1) {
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
    const once = { seed: () => Buffer.alloc(32, 7), isRepeat: false };
    return (
      await apiTokens.create(
        { name: 'automation', role: 'admin', ttl: null },
        { actor: HOST, once, signal: stopped.signal },
      )
    ).plaintext;
  };
  return {
    ports: { authenticate, session, account, users, sessions, apiTokens },
    apiToken: isSetUp ? await setUp() : '',
    setupSecret: isSetUp ? '' : setupSecret,
    close: async () => {
      stopped.abort();
      // A room that is stopped still finishes the file that it is writing.
      await rm(dataDir, { recursive: true, force: true, maxRetries: 5 });
    },
  };
};
