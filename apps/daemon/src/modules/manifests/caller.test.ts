import { MANIFEST_KINDS } from '@quorate/core/api/manifest-kinds';
import { expect, it } from 'vitest';
import { getDeclaration } from './caller';
import { getHandler } from './handlers';

it.each(MANIFEST_KINDS)('has the routes of the kind %s', (kind) => {
  const { readProcedure } = getHandler(kind);
  expect(getDeclaration(readProcedure).procedure).toBe(readProcedure);
});
