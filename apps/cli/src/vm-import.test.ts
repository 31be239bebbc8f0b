/** Tests the messages of `quorate vm import`, and its reaction to Ctrl-C, against an API with fake VMs. */
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import type { Vm } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { buildVma } from '@quorate/core/vm-import/testing/build-vma';
import type { UploadPosition } from '@quorate/core/vms/vm-import-calls';
import { OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeJobs, job } from '@quorate/daemon/api/testing/fake-jobs';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

const BACKUP = buildVma(
  { config: 'name: shop\nvirtio0: local:disk', devices: [{ name: 'drive-virtio0', content: Buffer.alloc(4_096, 1) }] },
  () => new Uint8Array(16),
);

const connect = async (vms = fakeVms(true)) => {
  const services = fakeServices({ vms });
  const { url, close } = await servePublic({ fake: services });
  onTestFinished(close);
  onTestFinished(() => void vi.restoreAllMocks());
  const quorate = (line: string, options: CommandOptions = {}) =>
    runCommand([...line.split(' '), '--endpoint', url], {
      env: { QUORATE_TOKEN: OPERATOR_TOKEN },
      openInput: () => Readable.from([BACKUP]),
      ...options,
    });
  return { quorate, services };
};

describe('quorate vm import', () => {
  it.each([
    ['vm import - --network vmbr0:default', /invalid --network "vmbr0:default".*SOURCE=NETWORK/s],
    ['vm import - --network lan,vlan=20', /invalid --network "lan,vlan=20".*SOURCE=NETWORK/s],
    ['vm import - --network vmbr0=a --network vmbr0=b', /"vmbr0=a" and --network "vmbr0=b" apply to the same NICs/],
    ['vm import missing.vma', /cannot read missing.vma: the file does not exist\n +to fix/],
    ['vm nic set web1 0 --allow-address 10.92.200.1/16', /invalid --allow-address "10.92.200.1\/16"/],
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
    const vms = fakeVms(true);
    const settings = { cpuModel: 'x86-64-v3', startOrder: 0, startDelay: 30, deletionProtection: true } as const;
    const { quorate } = await connect({
      ...vms,
      planImport: async (...args) => ({ ...(await vms.planImport(...args)), ...settings }),
    });
    expect((await quorate('vm import - --dry-run')).out).toMatch(
      /CPU model +x86-64-v3.*Start order +0\nStart delay +30 s\nDeletion protection +enabled/s,
    );
  });

  it('prints a line of progress once, although both the upload and the job report it', async () => {
    const vms = fakeVms(true);
    const progress = { message: 'saving the disks', percent: null };
    const { quorate, services } = await connect({
      ...vms,
      importStatus: async (...args) => ({ ...(await vms.importStatus(...args)), progress }),
    });
    const show = vi.spyOn(services.jobs, 'show');
    show.mockImplementation(async (id) => job({ id, phase: 'succeeded' }));
    vi.spyOn(services.jobs, 'watch').mockImplementation(async function* (id) {
      yield job({ id, phase: 'running', progress });
      yield job({ id, phase: 'succeeded' });
    });
    const { status, err } = await quorate('vm import -');
    expect([status, err.match(/saving the disks/g)?.length], err).toEqual([0, 1]);
  });

  it.each(['', ' --json'])('reports that the verification is pending after --no-wait%s', async (format) => {
    const { quorate } = await connect();
    const { status, out, err } = await quorate(`vm import - --no-wait${format}`);
    const jobId = format === '' ? out.trim() : JSON.parse(out).jobId;
    expect(status).toBe(0);
    expect(err).toContain(`verification is still pending. For the result, run "quorate job wait ${jobId}"`);
  });

  it('fails with the error of a job that ends during the upload, also with --no-wait', async () => {
    const { quorate, services } = await connect({
      ...fakeVms(true),
      importStatus: () => Promise.reject(new AppError('NOT_FOUND', { message: 'VM shop is not being imported' })),
    });
    const error = { code: 'OVA_INVALID', message: 'the disk does not match the manifest' };
    const toFailed = (id: string) => job({ id, phase: 'failed', error });
    vi.spyOn(services.jobs, 'show').mockImplementation(async (id) => toFailed(id));
    vi.spyOn(services.jobs, 'watch').mockImplementation(async function* (id) {
      yield toFailed(id);
    });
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
      const vms = fakeVms(true);
      const interrupt = new AbortController();
      let position: UploadPosition = { state: 'receiving', part: 'the backup', offset: 0 };
      const { quorate, services } = await connect({
        ...vms,
        importStatus: async (...args) => ({ ...(await vms.importStatus(...args)), position }),
        uploadImport: async (...args) => {
          await vms.uploadImport(...args);
          position = after;
          interrupt.abort();
        },
      });
      vi.spyOn(services.jobs, 'show').mockImplementation(async (id) => job({ id, phase: 'running' }));
      const cancel = vi
        .spyOn(services.jobs, 'cancel')
        .mockImplementation(async (id) => job({ id, phase: 'cancelled' }));
      vi.spyOn(services.jobs, 'watch').mockImplementation((id, signal) =>
        fakeJobs({ jobs: [job({ id, phase: 'cancelled' })] }).watch(id, signal),
      );
      expect((await quorate('vm import -', { signal: interrupt.signal })).err).toContain(text);
      expect(cancel).toHaveBeenCalledTimes(cancellations);
    },
  );

  it('shows a VM as importing, and does not suggest a confirmation yet', async () => {
    const vms = fakeVms(true);
    const toImporting = (vm: Vm): Vm => ({
      ...vm,
      status: {
        ...vm.status,
        state: 'creating',
        task: { kind: 'vm.import', jobId: 'job1' },
        imported: { isSourceOff: false },
      },
    });
    const { quorate } = await connect({
      ...vms,
      get: (name, signal) => vms.get(name, signal).then(toImporting),
      list: (input, signal) =>
        vms.list(input, signal).then((page) => ({ ...page, items: page.items.map(toImporting) })),
    });
    expect((await quorate('vm list')).out).toMatch(/web1 +creating \(importing\) /);
    const { out } = await quorate('vm show web1');
    expect(out).toMatch(/State +creating/);
    expect(out).not.toContain('confirm-import');
  });
});
