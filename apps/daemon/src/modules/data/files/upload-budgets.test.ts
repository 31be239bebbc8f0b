import { expect, it } from 'vitest';
import type { FileRecord } from './store';
import { requireUploadBudgets } from './upload-budgets';

const file = (project: string, sizeBytes: number) => ({ sizeBytes, record: { project } }) as FileRecord;
const snapshot = { files: [file('shop', 600), file('blog', 9_000)], deletedByProject: new Map([['shop', 99]]) };
const upload = { sizeBytes: 424, freeBytes: 1_024 };

it("counts the project's files, and one more for every 50 deleted files", () => {
  const admit = (resourcesPerKind: number) => () =>
    requireUploadBudgets({ name: 'shop', spec: { budgets: { resourcesPerKind } } }, upload, snapshot);
  expect(admit(3)).not.toThrow();
  expect(admit(2)).toThrow('(resourcesPerKind)');
});

it('makes a project with the default budget leave as much of the file quota as it uses', () => {
  const admit = (name: string, freeBytes: number) => () =>
    requireUploadBudgets({ name, spec: { budgets: {} } }, { ...upload, freeBytes }, snapshot);
  expect(admit('shop', 1_024)).not.toThrow();
  expect(admit('shop', 1_023)).toThrow('for other projects');
  expect(admit('default', 0)).not.toThrow();
});
