import { expect, it } from 'vitest';
import { renderClientTypes } from './client-types';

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
