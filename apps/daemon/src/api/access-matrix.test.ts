import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { readEnvironment } from '@quorate/kit/environment';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { publicRows, renderAccessMatrix, replicaRows } from './access-matrix';
import type { TcpServer } from './http/tcp-server';
import { idleReplicaServer } from './testing/idle-replica-server';
import { type ServedPublic, servePublic } from './testing/serve-public';

let served: ServedPublic;
let replica: TcpServer;
beforeAll(async () => {
  served = await servePublic();
  replica = await idleReplicaServer();
});
afterAll(async () => {
  await served.close();
  await replica.close();
});

describe('access matrix', () => {
  it('matches docs/reference/access.md (run with UPDATE_DOCS=1 to regenerate the page)', async () => {
    const path = fileURLToPath(new URL('../../../../docs/reference/access.md', import.meta.url));
    const page = renderAccessMatrix({ public: served.routes, replica: replica.routes });
    if (readEnvironment().UPDATE_DOCS === '1') await writeFile(path, page);
    expect(await readFile(path, 'utf8')).toBe(page);
  });

  it('throws if a route has no access rule', () => {
    expect(() => publicRows([...served.routes, { method: 'GET', url: '/v1/secrets' }])).toThrow(
      'the route GET /v1/secrets has no access rule',
    );
    expect(() => replicaRows([...replica.routes, { method: 'POST', url: '/v1/replica/new' }])).toThrow(
      'has no access rule',
    );
  });

  it('limits a former member to its own join, the generation and the rejoin endpoint', () => {
    const rules = replicaRows(replica.routes).filter(
      ({ rule }) => rule === 'former too' || rule === 'own join' || rule === 'joiner',
    );
    expect(rules.map(({ route }) => route).sort()).toEqual([
      'GET /v1/replica/generation',
      'POST /v1/cluster/join/{id}/progress',
      'POST /v1/cluster/join/{id}/undo',
      'POST /v1/replica/rejoin',
    ]);
  });
});
