import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { renderClientTypes } from './client-types';
import { listResourceKinds } from './operations';

it('renders the input and output of each procedure as TypeScript types', () => {
  const text = renderClientTypes();
  expect(text).toMatch(/readonly revoke: Mutation<\{\n(?:\/\*\*.*\*\/\n)?readonly id: string;\n\}, /);
  // A procedure without input takes `undefined`.
  expect(text).toContain('readonly members: Query<undefined, {');
  expect(text).toMatch(/readonly watch: Subscription<.*undefined, \{/);
  expect(text).toMatch(/export type ErrorCode = "[A-Z_]+" \| /);
  // The declarations must be self-contained.
  expect(text).not.toMatch(/\bimport\b.*\bfrom\b|\$ref|\bzod\b/);
});

it('exports a type for each kind of resource, and uses it in the procedures', () => {
  const text = renderClientTypes();
  for (const { kind, typeName } of listResourceKinds()) {
    expect(text).toContain(
      `export type ${typeName} = {\nreadonly apiVersion: "quorate/v1";\nreadonly kind: "${kind}";`,
    );
    expect(text).toContain(`readonly items: readonly (${typeName})[];`);
  }
  for (const name of ['Vm', 'Pool', 'SecurityGroup', 'VmBackupPolicy'])
    expect(text).toContain(`export type ${name} = `);
});

it('declares no name twice in the package', async () => {
  const published = await readFile(
    fileURLToPath(new URL('../../../../../packages/client/src/published.ts', import.meta.url)),
    'utf8',
  );
  const names = `${published}${renderClientTypes()}`.match(/^export type \w+/gm) ?? [];
  expect(names).toEqual([...new Set(names)]);
});
