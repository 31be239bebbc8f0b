// Ensures that every shell command in the documentation is run by some test. This file does not run the commands.

import { expect, it } from 'vitest';
import { COMING_FROM_PAGE, findTableCommands, readDocuments } from '../../../scripts/lib/documents.mjs';
import { findCommand, readDocumentedCommands, withoutSudo } from './commands';
import { SCENARIOS } from './scenarios';

/**
 * Commands that are covered elsewhere. `npm test` is this suite, the `lab` drill and the `npm-start` benchmark cover
 * `npm start`, and `documents.e2e.ts` starts by building the packages. The drill `opentofu` runs OpenTofu.
 */
const COVERED_ELSEWHERE = ['npm test', 'npm start', 'npm run package', 'tofu init', 'tofu apply'];
/** `packages/pki/src/stock-age.test.ts` runs the code blocks with these commands. */
const STOCK_AGE_COMMAND = /^umask 077$|^age --decrypt |secrets\.json/;

it('every documented command is run in the lab or by a step of the installation tests', () => {
  const commands = readDocumentedCommands();
  const labCommands = commands.filter(({ isRunInLab }) => isRunInLab).map(({ text }) => text);
  const scenarioCommands = SCENARIOS.flatMap(({ steps }) =>
    steps.flatMap(({ commands: prefixes }) => prefixes.map((prefix) => findCommand(commands, prefix))),
  );
  // The drill `ceph` runs this command against a real Ceph.
  const cephCommand = findCommand(commands, 'quorate storage create ceph');
  // The drill `nfs-failover` runs this command against a real NFS server.
  const nfsCommand = findCommand(commands, 'quorate storage create nas');
  // The drill `opentofu` installs the provider with this command.
  const goCommand = findCommand(commands, 'go build');
  // The drill `acme` runs these commands with the names and the directory URL of its test CA.
  const acmeCommands = commands
    .map(({ text }) => text)
    .filter((text) => text.startsWith('quorate cluster certificate acme'));
  // The drill `host-network` runs this command on three hosts.
  const lanCommand = findCommand(commands, 'quorate network connect-lan');
  const covered = new Set(
    [
      goCommand,
      lanCommand,
      cephCommand,
      nfsCommand,
      ...acmeCommands,
      ...COVERED_ELSEWHERE,
      ...labCommands,
      ...scenarioCommands,
    ].map(withoutSudo),
  );
  expect(
    commands
      .filter(({ text }) => !covered.has(withoutSudo(text)) && !STOCK_AGE_COMMAND.test(text))
      .map(({ file, text }) => `${file}: ${text}`),
  ).toEqual([]);
});

it('every command in the tables for users of other products is one that a guide runs', () => {
  const inGuides = readDocumentedCommands().map(({ text }) => withoutSudo(text));
  const inTables: readonly string[] = findTableCommands(readDocuments('docs').get(COMING_FROM_PAGE) ?? '');
  expect(inTables.length).toBeGreaterThan(20);
  expect(inTables.filter((text) => !inGuides.includes(text))).toEqual([]);
});

it.each(['quorate cluster statistics', 'quorate cluster'])(
  'rejects a prefix that does not match exactly one command: %s',
  (prefix) => {
    expect(() => findCommand(readDocumentedCommands(), prefix)).toThrow('documented commands start with');
  },
);
