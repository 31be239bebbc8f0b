// `npm run prove:documents` runs the commands from the documentation on hosts with a real systemd. It prints each step,
// and the terminal output of a step that fails.
import { cpSync, mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { findCommand, readDocumentedCommands, type Scenario } from '../documents/commands';
import { SCENARIOS } from '../documents/scenarios';
import { runStep } from '../documents/terminal';
import { findEtcdVersion } from '../harness/other-etcd';
import { buildPackages, repackWithVersion } from '../harness/packages';
import { repoRoot, testDir } from '../harness/paths';
import { checkSystemdHostsSupport, createSystemdHosts } from '../harness/systemd-hosts';

const HELP = `npm run prove:documents [-- OPTIONS] [SCENARIO…]: Run the documented commands on hosts with a real systemd.

  SCENARIO        ${SCENARIOS.map(({ name }) => name).join(', ')} (default: all)
  --packages DIR  Use the packages in DIR instead of building new packages.
`;

const log = (line: string): void => void process.stdout.write(`${line}\n`);

/** Removes the current hosts when the program is interrupted. */
let cleanUp = async (): Promise<void> => undefined;
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => void cleanUp().finally(() => process.exit(130)));

const main = async (): Promise<number> => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { packages: { type: 'string' }, help: { type: 'boolean', short: 'h' } },
  });
  const scenarios = SCENARIOS.filter(({ name }) => positionals.length === 0 || positionals.includes(name));
  if (values.help || scenarios.length < positionals.length) {
    log(HELP);
    return values.help ? 0 : 64;
  }
  const skipReason = await checkSystemdHostsSupport();
  if (skipReason !== null) {
    log(skipReason);
    return 69;
  }
  const packages = path.resolve(values.packages ?? (await buildPackages(log)));
  let failed = 0;
  for (const scenario of scenarios) if (!(await runScenario(scenario, packages))) failed += 1;
  log(`\n${scenarios.length - failed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
};

/** Runs one scenario on new hosts. Returns false at the first step that fails, because later steps depend on it. */
const runScenario = async ({ name, steps }: Scenario, packages: string): Promise<boolean> => {
  log(`\n${name}`);
  const shared = testDir(`documents-${name}`);
  rmSync(shared, { recursive: true, force: true });
  mkdirSync(shared, { recursive: true });
  if (name === 'upgrades') await prepareUpgradeFiles(packages, path.join(shared, 'next'));
  const { hosts, close } = await createSystemdHosts(4, log, {
    packages,
    volumes: [`${shared}:/shared`, `${repoRoot()}:/checkout:ro`],
  });
  cleanUp = close;
  const documented = readDocumentedCommands();
  try {
    for (const step of steps) {
      const commands = step.commands.map((command) => findCommand(documented, command));
      const startedAtMs = performance.now();
      const problem = await runStep({ hosts, shared }, step, commands);
      const summary = commands.map((command) => command.split('\n')[0]).join('; ') || `(${step.before})`;
      log(
        `  ${((performance.now() - startedAtMs) / 1_000).toFixed(1).padStart(6)} s  ${step.host}: ${summary.slice(0, 140)}`,
      );
      if (problem === null) continue;
      log(`FAILED: ${problem}`);
      for (const host of hosts) await host.run(`journalctl -o cat -u 'quorate*' > /shared/${host.name}.log`);
      log(`The journals are in ${shared}`);
      return false;
    }
  } finally {
    await close();
  }
  rmSync(shared, { recursive: true, force: true });
  return true;
};

/** Puts the etcd versions and Quorate releases that the upgrade guide needs into `dir`. */
const prepareUpgradeFiles = async (packages: string, dir: string): Promise<void> => {
  for (const minor of ['3.5', '3.6', '3.7'] as const)
    cpSync(findEtcdVersion(minor).dir, path.join(dir, `etcd-${minor}`), { recursive: true });
  for (const version of ['90.0.0', '90.0.1'])
    await repackWithVersion(packages, { version, to: path.join(dir, `quorate-${version}.tar.gz`) });
};

process.exitCode = await main();
