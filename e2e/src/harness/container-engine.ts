/** A Docker engine of its own, in a network namespace of its own: nothing of it meets the machine's network, or its containers. Needs root. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { childEnv, repoRoot } from './paths';
import { expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

export type ContainerEngine = {
  /** Runs shell beside docker-compose.yml, where published ports are; `compose` is whichever Compose is installed. Resolves to what it printed; throws when it fails. */
  readonly must: (command: string) => Promise<string>;
  readonly close: () => Promise<void>;
};

const COMPOSE = 'compose() { if command -v docker-compose > /dev/null; then docker-compose "$@"; else docker compose "$@"; fi; }';

/** Throws, with what to install, where there is no Docker. */
export const startContainerEngine = async (): Promise<ContainerEngine> => {
  const found = await runCommand(['sh', '-ec', `${COMPOSE}; command -v dockerd; compose version`], { env: childEnv() });
  if (found.code !== 0) throw new Error('it needs Docker and Compose: apt-get install docker.io docker-compose');
  // Not below the checkout: the path of a socket has 107 bytes at most.
  const dir = mkdtempSync(path.join(tmpdir(), 'quorate-docker-'));
  const env = childEnv({ DOCKER_HOST: `unix://${dir}/socket`, COMPOSE_PROJECT_NAME: 'quorate' });
  const start = 'ip link set lo up; exec dockerd --data-root "$0/data" --exec-root "$0/run" --pidfile "$0/pid" -H "$DOCKER_HOST"';
  const engine = spawn('unshare', ['--net', '--mount', 'sh', '-ec', start, dir], { env, stdio: 'ignore' });
  const exited = once(engine, 'exit');
  const run = (command: string) =>
    runCommand(['nsenter', `--net=/proc/${engine.pid}/ns/net`, 'sh', '-ec', `cd "$0"; ${COMPOSE}; ${command}`, repoRoot()], { env, timeoutMs: 180_000 });
  const close = async (): Promise<void> => {
    engine.kill('SIGTERM');
    await exited;
    rmSync(dir, { recursive: true, force: true });
  };
  try {
    await waitFor(async () => (await run('docker ps')).code === 0, { timeoutMs: 60_000, everyMs: 250, what: 'Docker to answer' });
  } catch (error) {
    await close();
    throw error;
  }
  return { must: async (command) => expectSuccess(command, await run(command)).stdout, close };
};
