import type { AuditEntry } from '@quorate/core/audit/entry';
import { lazy } from '@quorate/kit/lazy';
import { afterEach, beforeAll, expect } from 'vitest';
import type { ServedOptions } from '../../../../sim/src/served/messages';
import { type ServedCluster, startSimulator } from '../../../../sim/src/served/start-simulator';
import { type CommandOptions, runCommand } from './run-command';

/** The arguments of a command. A string is split at spaces. */
type CommandLine = string | readonly string[];

/** The test files of a worker share one simulator. */
const getSimulator = lazy(() => startSimulator());

/**
 * Runs a real replica on the simulator's models, which the tests of a file share. An error in its log fails
 * a test. Patches end with the test.
 */
export const useSimulatedReplica = (options?: ServedOptions) => {
  let cluster: ServedCluster;
  beforeAll(async () => {
    const serveCluster = await getSimulator();
    cluster = await serveCluster(options);
    return cluster.close;
  });
  afterEach(() => {
    cluster.clearPatches();
    expect(cluster.faults()).toEqual([]);
  });
  const createRunner = (getTarget: () => readonly string[]) => (line: CommandLine, command?: CommandOptions) =>
    runCommand([...getTarget(), ...toArgs(line)], { now: Date.now, ...command });
  const run = createRunner(() => ['--socket', cluster.socketPath]);
  const runForJson = async (line: CommandLine, command?: CommandOptions) => {
    const { status, out, err } = await run([...toArgs(line), '--json'], command);
    expect(status, err).toBe(0);
    return JSON.parse(out);
  };
  return {
    getCluster: () => cluster,
    /** Runs a command through the admin socket. */
    run,
    /** Runs a command through the public listener. The caller supplies the credentials. */
    runRemote: createRunner(() => ['--endpoint', cluster.url]),
    /** Runs a command that must succeed, and returns its JSON output. */
    runForJson,
    /** Runs a command that must succeed, and returns its standard output. */
    outputOf: async (line: CommandLine, command?: CommandOptions): Promise<string> => {
      const { status, out, err } = await run(line, command);
      expect(status, err).toBe(0);
      return out;
    },
    /** Returns the changes that `work` requests, oldest first, as the audit log has recorded them. */
    recordChanges: async (work: () => Promise<unknown>): Promise<{ action: string; input: unknown }[]> => {
      const listEntries = async (): Promise<AuditEntry[]> => (await runForJson('cluster audit list --all')).entries;
      const earlier = new Set((await listEntries()).map(({ hash }) => hash));
      await work();
      const added = (await listEntries()).filter(({ hash }) => !earlier.has(hash));
      return added.reverse().map(({ action, input }) => ({ action, input: JSON.parse(input) }));
    },
  };
};

const toArgs = (line: CommandLine): readonly string[] => (typeof line === 'string' ? line.split(' ') : line);
