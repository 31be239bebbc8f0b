import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { expect, it } from 'vitest';
import { readDocuments } from '../../../scripts/lib/documents.mjs';
import { TOPICS } from '../failure-scenarios/all-topics';
import { childEnv, repoRoot } from '../harness/paths';
import { renderSymptoms } from './symptoms';

it('docs/troubleshooting/README.md is up to date (set UPDATE_DOCS=1 to regenerate it)', async () => {
  const documents = readDocuments('docs');
  const getTitle = (document: string): string => {
    const title = /^# (.*)$/m.exec(documents.get(`docs/${document}.md`) ?? '')?.[1];
    if (title === undefined) throw new Error(`there is no docs/${document}.md with a heading`);
    return title;
  };
  const file = path.join(repoRoot(), 'docs/troubleshooting/README.md');
  const text = renderSymptoms(TOPICS, getTitle);
  if (childEnv().UPDATE_DOCS === '1') await writeFile(file, text);
  expect(await readFile(file, 'utf8')).toBe(text);
});
