import { expect, it } from 'vitest';
import { suggestFileName } from './suggest-name';

it.each([
  ['release notes (2).txt', 'release-notes-2-.txt'],
  ['.env', 'env'],
  ['résumé.pdf', 'resume.pdf'],
  ['отчёт.txt', ''],
  ['報告-2026.txt', ''],
])('suggests for "%s" the name "%s"', (localName, name) => {
  expect(suggestFileName(localName)).toBe(name);
});
