import { readdirSync, readFileSync } from 'node:fs';
import { HostReportSchema } from '@quorate/core/api/host-service';
import { NetworkReportSchema } from '@quorate/core/networks/network-report';
import { NodeFactsSchema } from '@quorate/core/nodes/node';
import { ListedVmStatusSchema } from '@quorate/core/vms/vm-calls';
import { expect, it } from 'vitest';

const CORE = new URL('../../../../../packages/core/src/', import.meta.url);

/** Returns the names in the first column of a section's table. */
const listDeclared = (title: string): string[] => {
  const sections = readFileSync(new URL('REPORTS.md', import.meta.url), 'utf8').split('\n## ');
  const cells = sections.find((text) => text.startsWith(`${title}\n`))?.match(/^\| `[^|]+/gm) ?? [];
  return cells.flatMap((cell) => cell.match(/[\w.*-]+/g) ?? []);
};

it.each([
  ['Facts', NodeFactsSchema],
  ['Network report', NetworkReportSchema],
  ['Host report', HostReportSchema],
  ['VM status', ListedVmStatusSchema],
])('REPORTS.md says what each field may decide: %s', (title, schema) => {
  expect(listDeclared(title).sort()).toEqual(Object.keys(schema.shape).sort());
});

it('REPORTS.md lists each request of a node by name, and each call by name or family', () => {
  const declared = listDeclared('Messages');
  const source = readdirSync(CORE, { recursive: true, encoding: 'utf8' })
    .filter((file) => /(?<!\.test)\.ts$/.test(file))
    .map((file) => readFileSync(new URL(file, CORE), 'utf8'))
    .join('\n');
  const messages = [...source.matchAll(/(agentRequest|nodeCall|nodeStream)\(\s*'(([^.']+)[^']*)'/g)];
  const missing = messages.flatMap(([, kind, name = '', family]) =>
    declared.includes(name) || (kind !== 'agentRequest' && declared.includes(`${family}.*`)) ? [] : name,
  );
  expect(messages.length).toBeGreaterThan(100);
  expect(missing).toEqual([]);
});
