// `npm run prove:documents`: types the commands of the documents on hosts with a real systemd. Prints each step, and the screen of one that goes wrong.
import { cpSync, mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { commandNamed, documentedCommands, type Story } from '../documents/commands';
import { STORIES } from '../documents/stories';
import { playStep } from '../documents/terminal';
import { otherEtcd } from '../harness/other-etcd';
import { makeOtherVersion, makePackages } from '../harness/packages';
import { repoRoot, testDir } from '../harness/paths';
import { createSystemdHosts, systemdHostsObstacle } from '../harness/systemd-hosts';

const HELP = `npm run prove:documents [-- OPTIONS] [STORY…]: types the commands of the documents on hosts with a real systemd

  STORY           ${STORIES.map(({ name }) => name).join(', ')} (default: all)
  --packages DIR  made before; without it they are made anew
`;

const say = (line: string): void => void process.stdout.write(`${line}\n`);

/** What an interrupt has to remove. */
let takeAway = async (): Promise<void> => undefined;
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => void takeAway().finally(() => process.exit(130)));

const main = async (): Promise<number> => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { packages: { type: 'string' }, help: { type: 'boolean', short: 'h' } },
  });
  const stories = STORIES.filter(({ name }) => positionals.length === 0 || positionals.includes(name));
  if (values.help || stories.length < positionals.length) {
    say(HELP);
    return values.help ? 0 : 64;
  }
  const obstacle = await systemdHostsObstacle();
  if (obstacle !== null) {
    say(obstacle);
    return 69;
  }
  const packages = path.resolve(values.packages ?? (await makePackages(say)));
  let failed = 0;
  for (const story of stories) if (!(await tell(story, packages))) failed += 1;
  say(`\n${stories.length - failed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
};

/** False: a step went wrong; those behind it build on it, and are left out. */
const tell = async ({ name, steps }: Story, packages: string): Promise<boolean> => {
  say(`\n${name}`);
  const shared = testDir(`documents-${name}`);
  rmSync(shared, { recursive: true, force: true });
  mkdirSync(shared, { recursive: true });
  if (name === 'upgrades') await putNewerPrograms(packages, path.join(shared, 'next'));
  const { hosts, close } = await createSystemdHosts(4, say, {
    packages,
    volumes: [`${shared}:/shared`, `${repoRoot()}:/checkout:ro`],
  });
  takeAway = close;
  const documented = documentedCommands();
  try {
    for (const step of steps) {
      const commands = step.types.map((one) => commandNamed(documented, one));
      const beganMs = performance.now();
      const problem = await playStep({ hosts, shared }, step, commands);
      const typed = commands.map((one) => one.split('\n')[0]).join('; ') || `(${step.before})`;
      say(`  ${((performance.now() - beganMs) / 1_000).toFixed(1).padStart(6)} s  ${step.on}: ${typed.slice(0, 140)}`);
      if (problem === null) continue;
      say(`FAILED: ${problem}`);
      for (const host of hosts) await host.run(`journalctl -o cat -u 'quorate*' > /shared/${host.name}.log`);
      say(`The journals are in ${shared}`);
      return false;
    }
  } finally {
    await close();
  }
  rmSync(shared, { recursive: true, force: true });
  return true;
};

const putNewerPrograms = async (packages: string, dir: string): Promise<void> => {
  for (const minor of ['3.5', '3.6', '3.7'] as const)
    cpSync(otherEtcd(minor).dir, path.join(dir, `etcd-${minor}`), { recursive: true });
  for (const version of ['90.0.0', '90.0.1'])
    await makeOtherVersion(packages, { version, to: path.join(dir, `quorate-${version}.tar.gz`) });
};

process.exitCode = await main();
