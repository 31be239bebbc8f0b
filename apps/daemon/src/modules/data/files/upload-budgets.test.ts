import { expect, it } from 'vitest';
import type { FileRecord } from './store';
import { requireUploadBudgets } from './upload-budgets';

const file = (project: string, sizeBytes: number) => ({ sizeBytes, record: { project } }) as FileRecord;
const snapshot = { files: [file('shop', 600), file('blog', 9_000)], deletedByProject: new Map([['shop', 3]]) };
const upload = { sizeBytes: 424, freeBytes: 0 };
const ENOUGH = { uploads: 2, uploadBytes: '1KiB', deletedUploads: 4 };

it("admits an upload that uses up the project's budgets exactly", () => {
  expect(() => requireUploadBudgets({ name: 'shop', spec: { budgets: ENOUGH } }, upload, snapshot)).not.toThrow();
});

it.each([{ uploads: 1 }, { uploadBytes: '1023B' }, { deletedUploads: 3 }])('rejects an upload above %j', (lower) => {
  const project = { name: 'shop', spec: { budgets: { ...ENOUGH, ...lower } } };
  expect(() => requireUploadBudgets(project, upload, snapshot)).toThrow(`(${Object.keys(lower)[0]})`);
});

it('makes a project with the default budget leave as much of the file quota as it uses', () => {
  const admit = (name: string, freeBytes: number) => () =>
    requireUploadBudgets({ name, spec: { budgets: {} } }, { ...upload, freeBytes }, snapshot);
  expect(admit('shop', 1_024)).not.toThrow();
  expect(admit('shop', 1_023)).toThrow('for other projects');
  expect(admit('default', 0)).not.toThrow();
});
