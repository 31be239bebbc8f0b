import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installedQemu, TEST_SEARCH_PATH } from '@quorate/qemu/testing/installed';
import { describe, it, onTestFinished } from 'vitest';
import { qemuContract } from './qemu';
import { createQemuSubject } from './qemu-subject';

describe.skipIf(installedQemu === null)('real QEMU and the real watchdog', { tags: ['extended'] }, () => {
  for (const [title, run] of Object.entries(qemuContract))
    it(title, async () => {
      const directory = await mkdtemp(join(tmpdir(), 'quorate-contract-'));
      onTestFinished(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }));
      const subject = await createQemuSubject(directory, TEST_SEARCH_PATH);
      onTestFinished(subject.close);
      await run(subject);
    });
});
