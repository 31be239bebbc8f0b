import { expect, it } from 'vitest';
import { suggestFileName } from './suggest-name';

it.each([
  ['release notes (2).txt', 'release-notes-2-.txt'],
  ['.env', 'env'],
  ['résumé.pdf', 'resume.pdf'],
])('suggests for "%s" the name "%s"', (localName, name) => {
  expect(suggestFileName(localName)).toBe(name);
});

it('keeps the readable parts of a name in another script, and different files apart', () => {
  expect(suggestFileName('報告-2026.tar.gz')).toMatch(/^2026-\w+\.tar\.gz$/);
  const names = ['отчёт.txt', 'отчет.txt', '報告.txt', '😀.txt'].map(suggestFileName);
  expect(new Set(names).size).toBe(4);
  for (const name of names) expect(name).toMatch(/^file-\w+\.txt$/);
});
