import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { UpgradeOutputSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { QUORATE_VERSION } from '@quorate/core/version';
import { afterAll, beforeAll } from 'vitest';
import type { Binaries } from './binaries';
import type { Cluster } from './cluster';
import { childEnv, executable, testDir } from './paths';
import { waitFor } from './wait-for';

/** The exit status with which a daemon asks systemd to restart it with the newly installed binary. */
const EXIT_RESTART = 75;

/**
 * Registers hooks that install a private copy of the daemon for an upgrade drill.
 * @returns The binaries for the cluster, and a function that replaces the copy with one of another version number.
 */
export const useUpgradableInstallation = (name: string) => {
  const dir = testDir(`${name}-installed`);
  const wrapper = path.join(dir, 'quorated.mjs');
  const remove = (): void => rmSync(dir, { recursive: true, force: true });
  beforeAll(() => {
    remove();
    cpSync(path.dirname(executable('quorated')), path.join(dir, 'dist'), { recursive: true });
    // The daemon exits for an upgrade only if systemd started it, which it detects through this variable.
    writeFileSync(
      wrapper,
      "process.env.SYSTEMD_EXEC_PID = String(process.pid);\nawait import('./dist/quorated.mjs');\n",
    );
  });
  afterAll(remove);
  const binaries: Binaries = {
    executable: (program) => (program === 'quorated' ? wrapper : executable(program)),
    childEnv,
  };
  const installVersion = (version: string): void => {
    const program = path.join(dir, 'dist/quorated-program.js');
    writeFileSync(
      program,
      readFileSync(program, 'latin1').replaceAll(`"${QUORATE_VERSION}"`, `"${version}"`),
      'latin1',
    );
  };
  return { binaries, installVersion };
};

/** Restarts the daemons that exit for an upgrade, as systemd would, until the upgrade is done or has stopped. */
export const superviseUpgrade = (cluster: Cluster): Promise<UpgradeStatus> =>
  waitFor(
    async () => {
      for (const replica of cluster.replicas)
        if (!replica.isRunning() && replica.exit()?.code === EXIT_RESTART) replica.start();
      const { upgrade } = UpgradeOutputSchema.parse(await cluster.replica(0).query('upgrade.status'));
      return upgrade?.state === 'done' || upgrade?.state === 'stopped' ? upgrade : null;
    },
    { timeoutMs: 300_000, everyMs: 200, description: 'the upgrade to finish' },
  );
