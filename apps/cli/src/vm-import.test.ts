/** Tests the messages of `quorate vm import`, and its reaction to Ctrl-C, against an API with stub services. */

import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import type { Job } from '@quorate/core/api/jobs';
import { buildVma } from '@quorate/core/vm-import/testing/build-vma';
import type { UploadPosition } from '@quorate/core/vms/vm-import-calls';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { type SomeServices, withMiddleware } from '@quorate/daemon/api/testing/with-middleware';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';
import { job } from './testing/samples';

const BACKUP = buildVma(
  { config: 'name: shop\nvirtio0: local:disk', devices: [{ name: 'drive-virtio0', content: Buffer.alloc(4_096, 1) }] },
  () => new Uint8Array(16),
);

const TASK = { name: 'shop', node: 'n1', jobId: 'jobone01' };
const RECEIVING: UploadPosition = { state: 'receiving', part: 'the backup', offset: 0 };

const toStatus = (position: UploadPosition) => ({ ...TASK, resumeKey: null, position, progress: null });

const planImport: ApiServices['vms']['planImport'] = async ({ name, hardware: { cpus, memoryBytes } }) => ({
  ...{ name, node: 'n1', pool: 'local', ha: false, cpus, memoryBytes },
  ...{ disks: [], nics: [], labels: {}, omitted: [], notes: [] },
});

/** Serves an import that expects one upload. `states` are the successive states of its job. */
const connect = async (
  overrides: SomeServices['vms'] = {},
  states: readonly Partial<Job>[] = [{ phase: 'running' }],
) => {
  let position: UploadPosition = RECEIVING;
  const vms: SomeServices['vms'] = {
    planImport,
    decompressImport: async (start) => start,
    importStatus: async () => toStatus(position),
    uploadImport: async ({ body }) => {
      await buffer(body);
      position = { state: 'received' };
      return position;
    },
    ...overrides,
  };
  const cancel = vi.fn(async () => job({ phase: 'cancelled' }));
  const jobs: SomeServices['jobs'] = {
    cancel,
    show: async () => job(states[0]),
    watch: async function* () {
      yield* states.map(job);
    },
  };
  let isStarted = false;
  const services = withMiddleware({
    jobs,
    vms: {
      ...vms,
      import: async () => {
        isStarted = true;
        return TASK;
      },
      importStatus: async (...args) => {
        if (isStarted && vms.importStatus) return vms.importStatus(...args);
        return null;
      },
    },
  });
  const { url, close } = await servePublic({ services: () => services });
  onTestFinished(close);
  const quorate = (line: string, options: CommandOptions = {}) =>
    runCommand([...line.split(' '), '--endpoint', url], {
      env: { QUORATE_TOKEN: 'admin' },
      openInput: () => Readable.from([BACKUP]),
      ...options,
    });
  return { quorate, cancel };
};

describe('quorate vm import', () => {
  it.each([
    ['vm import - --network vmbr0:default', /invalid --network "vmbr0:default".*SOURCE=NETWORK/s],
    ['vm import - --network lan,vlan=20', /invalid --network "lan,vlan=20".*SOURCE=NETWORK/s],
    ['vm import - --network vmbr0=a --network vmbr0=b', /"vmbr0=a" and --network "vmbr0=b" apply to the same NICs/],
    ['vm import missing.vma', /cannot read missing.vma: the file does not exist\n +to fix/],
  ])('explains what is wrong with "%s"', async (line, message) => {
    const { quorate } = await connect();
    expect(await quorate(line)).toMatchObject({ status: 64, err: expect.stringMatching(message) });
  });

  it.each([
    ['plain', BACKUP],
    ['compressed', gzipSync(BACKUP)],
  ])('recognizes a login banner before a %s backup', async (_, backup) => {
    const { quorate } = await connect();
    const openInput = () => Readable.from([Buffer.from('Welcome to pve\n'), backup]);
    expect((await quorate('vm import -', { openInput })).err).toContain('login banner');
  });

  it('previews the CPU model, the start order, the start delay and deletion protection', async () => {
    const settings = { cpuModel: 'x86-64-v3', startOrder: 0, startDelay: 30, deletionProtection: true } as const;
    const { quorate } = await connect({
      planImport: async (...args) => ({ ...(await planImport(...args)), ...settings }),
    });
    expect((await quorate('vm import - --dry-run')).out).toMatch(
      /CPU model +x86-64-v3.*Start order +0\nStart delay +30 s\nDeletion protection +enabled/s,
    );
  });

  it('prints a line of progress once, although both the upload and the job report it', async () => {
    const progress = { message: 'saving the disks', percent: null };
    const positions: UploadPosition[] = [RECEIVING];
    const importStatus = async () => ({ ...toStatus(positions.shift() ?? { state: 'received' }), progress });
    const { quorate } = await connect({ importStatus }, [{ phase: 'running', progress }, { phase: 'failed' }]);
    expect((await quorate('vm import -')).err.match(/saving the disks/g)).toHaveLength(1);
  });

  it.each(['', ' --json'])('reports that the verification is pending after --no-wait%s', async (format) => {
    const { quorate } = await connect();
    const { status, out, err } = await quorate(`vm import - --no-wait${format}`);
    const jobId = format === '' ? out.trim() : JSON.parse(out).jobId;
    expect(status).toBe(0);
    expect(err).toContain(`verification is still pending. For the result, run "quorate job wait ${jobId}"`);
  });

  it('fails with the error of a job that ends during the upload, also with --no-wait', async () => {
    const importStatus = async () => null;
    const error = { code: 'OVA_INVALID', message: 'the disk does not match the manifest' };
    const { quorate } = await connect({ importStatus }, [{ phase: 'failed', error }]);
    const { status, err } = await quorate('vm import - --no-wait');
    expect({ status, err }).toEqual({ status: 65, err: expect.stringContaining(error.message) });
    expect(err).not.toContain('pending');
  });

  it.each([
    [{ state: 'receiving', part: 'the backup', offset: 0 }, 1, 'The import was canceled'],
    [{ state: 'received' }, 0, 'The upload is complete'],
  ] as const)(
    'cancels a piped import on Ctrl-C only if the node needs more data: %o',
    async (after, cancellations, text) => {
      const interrupt = new AbortController();
      let position: UploadPosition = RECEIVING;
      const uploadImport: ApiServices['vms']['uploadImport'] = async ({ body }) => {
        await buffer(body);
        position = after;
        interrupt.abort();
        return position;
      };
      const importStatus = async () => toStatus(position);
      const { quorate, cancel } = await connect({ importStatus, uploadImport }, [
        { phase: 'running' },
        { phase: 'cancelled' },
      ]);
      expect((await quorate('vm import -', { signal: interrupt.signal })).err).toContain(text);
      expect(cancel).toHaveBeenCalledTimes(cancellations);
    },
  );
});
