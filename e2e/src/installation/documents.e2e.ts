/** Runs the commands from the documentation on hosts with a real systemd. Each scenario gets four new hosts. */
import { mkdirSync, rmSync } from 'node:fs';
import { it } from 'vitest';
import { findCommand, readDocumentedCommands } from '../documents/commands';
import { SCENARIOS } from '../documents/scenarios';
import { runStep } from '../documents/terminal';
import { findEtcdVersion } from '../harness/other-etcd';
import { repackDebs } from '../harness/packages';
import { repoRoot, testDir } from '../harness/paths';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';

const getPackages = usePackages();

it.each(SCENARIOS)('the documented commands of the scenario $name work', INSTALLATION, async ({ name, steps }) => {
  const packages = getPackages();
  const shared = testDir(`documents-${name}`);
  rmSync(shared, { recursive: true, force: true });
  mkdirSync(shared, { recursive: true });
  if (name === 'upgrades')
    await repackDebs(packages, { version: '90.0.0', to: shared, etcdDir: findEtcdVersion('3.7').dir });
  const hosts = await startHosts(4, { packages, volumes: [`${shared}:/shared`, `${repoRoot()}:/checkout:ro`] });
  const documented = readDocumentedCommands();
  for (const documentedStep of steps) {
    const commands = documentedStep.commands.map((command) => findCommand(documented, command));
    const summary = commands.map((command) => command.split('\n')[0]).join('; ') || `(${documentedStep.before})`;
    await step(summary.slice(0, 140), async () => {
      const problem = await runStep({ hosts, shared }, documentedStep, commands);
      if (problem !== null) throw new Error(problem);
      return `ran on host ${documentedStep.host}`;
    });
  }
  rmSync(shared, { recursive: true, force: true });
});
