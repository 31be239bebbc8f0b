import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createCloser } from '@quorate/kit/closer';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { type AgentSettings, type RunAgent, startLocalAgent } from './local-agent';

it("gives the agent the replica's new URL after an address change", async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-agent-'));
  const closer = createCloser();
  const stop = new AbortController();
  onTestFinished(async () => {
    stop.abort();
    await closer.close();
    await rm(dataDir, { recursive: true });
  });
  let urls: readonly string[] | undefined;
  const runAgent: RunAgent = async ({ replica, signal }) => {
    for await (const info of replica.watch(signal)) urls = info?.replicaUrls;
  };
  const settings = { config: {}, paths: { dataDir }, searchPath: '' } as AgentSettings;
  const { connect } = startLocalAgent({ ...settings, logger: silentLogger, runAgent }, { closer, signal: stop.signal });
  const host = { urls: { replica: 'https://192.0.2.1:8443' } };
  const changes = createFeed(0);
  const other = 'https://192.0.2.2:8443';

  void connect({ pkiDir: '', generation: 1, replicaUrls: [other] }, host, changes.watch(stop.signal));
  await expect.poll(() => urls).toEqual(['https://192.0.2.1:8443', other]);
  host.urls.replica = 'https://198.51.100.1:8443';
  changes.set(1);
  await expect.poll(() => urls).toEqual(['https://198.51.100.1:8443', other]);
});
