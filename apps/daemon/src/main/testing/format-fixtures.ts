/** Locates the frozen formats in `fixtures/`, and compares schemas with them. See "Frozen formats" in STORED.md. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MIGRATIONS, RETIRED_VM_FIELDS } from '@quorate/core/old-data/migrations';
import { RETIRED_BUDGETS } from '@quorate/core/projects/budgets';
import { compareNatural } from '@quorate/core/text/natural-order';
import { QUORATE_VERSION } from '@quorate/core/version';
import { readEnvironment } from '@quorate/kit/environment';
import { expect } from 'vitest';
import { findBreaks, type JsonSchemas } from './format-breaks';

export const REPOSITORY = fileURLToPath(new URL('../../../../../', import.meta.url));
const FIXTURES = join(REPOSITORY, 'fixtures');

const DNS_LABEL = '[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?';

/**
 * The reports of `findBreaks` that do not break anything, such as a wider pattern. Give each entry a comment that says
 * why the old data is still read correctly. An entry also matches the end of a longer path.
 */
const ACCEPTED_CHANGES: readonly string[] = [
  // The button of a stored health check was never shown. The check's action replaces it.
  '.checks[].button: was removed',
  ...MIGRATIONS.flatMap(({ kind, isRetired, removedFields = [] }) =>
    isRetired ? [`etcd/${kind}: was removed`] : removedFields.map((field) => `etcd/${kind}.${field}: was removed`),
  ),
  // A manifest that names only some rules now keeps more backups, and never fewer. Stored policies have all rules.
  ...['newest', 'daily', 'weekly'].map((rule) => `manifest/BackupPolicy.spec.retention.${rule}: the default changed`),
  // Directory scans were removed. The key is in `RETIRED_KEYS`, and nothing reads the inventories.
  'configuration.workers.pools: was removed',
  'data/scans/header: was removed',
  'data/scans/line: was removed',
  // 0.5.0 also accepted these names. A job with a path fails because of its invalid payload.
  'storage-pool.scan.pool: pattern changed to "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$"',
  // The separate rolling upgrade of 0.5.0 is gone, and a replica deletes its files.
  'data/etcd-choice.json: was removed',
  'data/install-order.json: was removed',
  // No worker runs the former jobs of long operations.
  ...['host.network', 'host.replace', 'host.storage'].map((kind) => `${kind}: was removed`),
  // Retired budgets are ignored, and the defaults of the budgets that replace them apply.
  ...RETIRED_BUDGETS.map((budget) => `manifest/Project.spec.budgets.${budget}: was removed`),
  // These belong to the undo of a quorum recovery. `requireSupportedData` rejects data in which they still matter.
  'data/awaited-undos.json: was removed',
  'data/recovery/requests.json.kind: was removed',
  'data/recovery/state.json.phase: no longer accepts "undoing"',
  'data/recovery/state.json.phase: no longer accepts "returning"',
  'data/recovery/state.json.unreviewedUndo: was removed',
  'data/recovery/state.json.undoneFolder: was removed',
  // The hold after a restore replaces these marks. Nothing reads them.
  ...[
    ...RETIRED_VM_FIELDS.map((field) => `vm.replace.successor.${field}`),
    ...['opensAccess', 'changesFilters'].flatMap((field) => [
      `etcd/restore-review/changes.${field}`,
      `etcd/restore-review/state.counts.${field}`,
    ]),
    ...['keptGroups', 'released', 'selectors', 'id'].map((field) => `network/state.put[].${field}`),
    'network/state.version.hold',
    'node/networks/kept-filters.json',
    'node/networks/reports.json.held',
    'node/networks/unconfirmed-vms.json',
    'node/vms/record.json.signed.placementSignature',
    'pool/move-mark',
  ].map((path) => `${path}: was removed`),
  // These rules are unchanged. Since 4.7, zod describes `startsWith` and the flag `i` in the pattern.
  `.script: pattern changed to ${JSON.stringify('^\\/.*')}`,
  ...['.searchDomains[]', '.otherDomains[]', '.domain'].map(
    (path) => `${path}: pattern changed to ${JSON.stringify(`^${DNS_LABEL}(\\.${DNS_LABEL})*$`)}`,
  ),
];

/** The secrets of the frozen clusters. They protect only the fixtures, and later versions need them to read those. */
export const TEST_PASSWORD = 'test-only password of the fixtures';
export const TEST_PASSPHRASE = 'test-only passphrase of the fixtures';

/**
 * Returns the directory that `npm run generate:format` writes to, or null in an ordinary test run.
 *
 * @throws If the changelog does not list this version as "not yet published".
 */
export const getUpdatedDir = (): string | null => {
  if (readEnvironment().UPDATE_FORMAT !== '1') return null;
  if (!readFileSync(join(REPOSITORY, 'CHANGELOG.md'), 'utf8').includes(`## ${QUORATE_VERSION} (not yet published)`))
    throw new Error(
      `The format of ${QUORATE_VERSION} is frozen. Raise the version, and add it to the changelog first.`,
    );
  const dir = join(FIXTURES, `format-${QUORATE_VERSION}`);
  mkdirSync(dir, { recursive: true });
  return dir;
};

/** Lists the frozen formats, oldest first. */
export const listFormats = () =>
  readdirSync(FIXTURES)
    .filter((name) => name.startsWith('format-'))
    .toSorted(compareNatural)
    .map((name) => ({ name, dir: join(FIXTURES, name) }));

export const readFixture = (dir: string, name: string): string => readFileSync(join(dir, name), 'utf8');

/** Asserts that the schemas accept the data of every frozen format, and that the latest format has all their fields. */
export const expectCompatibleSchemas = (fileName: string, current: JsonSchemas): void => {
  const updatedDir = getUpdatedDir();
  if (updatedDir !== null) {
    const lines = Object.keys(current)
      .toSorted()
      .map((name) => `${JSON.stringify(name)}: ${JSON.stringify(current[name])}`);
    writeFileSync(join(updatedDir, fileName), `{\n${lines.join(',\n')}\n}\n`);
  }
  let latest: JsonSchemas = {};
  for (const { name, dir } of listFormats()) {
    latest = JSON.parse(readFixture(dir, fileName));
    const breaks = findBreaks(latest, current).filter(
      (reason) => !ACCEPTED_CHANGES.some((change) => reason.endsWith(change)),
    );
    expect(breaks, `These changes break the data of ${name}. See "Frozen formats" in STORED.md.`).toEqual([]);
  }
  const additions = findBreaks(current, latest).map((reason) => reason.split(': ')[0]);
  expect(additions, 'These additions are not in the fixtures yet. Run "npm run generate:format".').toEqual([]);
};
