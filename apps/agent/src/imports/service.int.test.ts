/** Tests what an import keeps across a restart of the agent. `../testing/import-suite.ts` tests the transfer. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { ConfigSchema } from '@quorate/core/config/schema';
import { encodeExtents } from '@quorate/core/vm-import/extents';
import { type ReceiveRequest, vmImportCalls, vmImportUploadStream } from '@quorate/core/vms/vm-import-calls';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { listUefiFirmware, requireUefiFirmware } from '@quorate/qemu/firmware/descriptors';
import { hasOvmf } from '@quorate/qemu/testing/firmware';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { expect, it, onTestFinished } from 'vitest';
import { startServices } from '../services';
import { linkInMemory } from '../testing/link-in-memory';
import { signal } from '../testing/test-node';

const jobId = 'job1';
const pool = { name: 'local', type: 'dir', path: null } as const;

const startAgent = async (dir: string) => {
  const { context, links, node, close } = linkInMemory({ dir });
  onTestFinished(close);
  const config = ConfigSchema.shape.node.parse({ accel: 'tcg' });
  await startServices(context, config, { proxySettings: DIRECT, hostServiceDir: null });
  const getPosition = () => links.call({ node, call: vmImportCalls.position }, { jobId }, { signal });
  return {
    close,
    receive: (request: ReceiveRequest) => links.call({ node, call: vmImportCalls.receive }, request, { signal }),
    discard: () => links.call({ node, call: vmImportCalls.discard }, { jobId }, { signal }),
    upload: async (part: string, data: Buffer): Promise<void> => {
      await expect.poll(getPosition, { timeout: 30_000 }).toMatchObject({ state: 'receiving', part });
      const range = { jobId, part, offset: 0, isLast: true };
      const stream = await links.open({ node, stream: vmImportUploadStream }, range, signal);
      await finished(stream.end(Buffer.concat(encodeExtents([{ offset: 0, data }]))).resume());
    },
  };
};

it.skipIf(installedQemu === null || !hasOvmf)(
  'reports the firmware state again after a restart, and repeats a part whose result is lost',
  { tags: ['extended'], timeout: 120_000 },
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-node-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const { template } = requireUefiFirmware(listUefiFirmware(), { arch: 'x86_64', secureBoot: true });
    const content = { firmwareVars: readFileSync(template), tpmState: Buffer.alloc(4_096) };
    const parts = (['firmwareVars', 'tpmState'] as const).map((kind) => {
      const volume = { pool, name: `${kind.toLowerCase()}.qcow2`, format: 'qcow2' } as const;
      const targets = [{ kind, device: kind, volume, sizeBytes: 0 }];
      return { id: kind, format: 'raw' as const, sizeBytes: content[kind].length, targets };
    });
    const request = { jobId, parts, firmware: { arch: 'x86_64', secureBoot: false } as const, idleTimeoutMs: 60_000 };
    const expected = { notes: [expect.stringContaining('The TPM state is not imported')], secureBoot: true };

    const first = await startAgent(dir);
    const received = first.receive(request);
    for (const { id } of parts) await first.upload(id, content[id]);
    expect(await received).toEqual(expected);
    await first.close();

    const second = await startAgent(dir);
    expect(await second.receive(request)).toEqual(expected);
    await second.close();

    // The agent can be killed between the creation of a volume and the write of its result.
    rmSync(join(dir, 'import-results', `${jobId}.tpmState.json`));
    const third = await startAgent(dir);
    const repeated = third.receive(request);
    await third.upload('tpmState', content.tpmState);
    expect(await repeated).toEqual(expected);
    await third.discard();
    expect(readdirSync(join(dir, 'import-results'))).toEqual([]);
  },
);
