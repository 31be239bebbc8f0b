// Tests the limits of a project through the CLI, with a real replica, QEMU and restic. The tests run in order and share
// the project "shop" and its VM "web".
// @module-tag extended

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { MIB } from '@quorate/core/units';
import { createApiHelpers } from '@quorate/daemon/main/testing/api-helpers';
import { createLocalReplica, type LocalReplica } from '@quorate/daemon/main/testing/local-replica';
import { buildOva } from '@quorate/daemon/modules/vms/testing/build-ova';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { installedRestic } from '@quorate/restic/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const ADDRESS = '127.0.143.145';
const TINY = '--image tiny --memory 32M --disk 2M --no-start';
let replica: LocalReplica;
let backupId: string;
/** Authenticates an operator. */
let headers: Record<string, string>;
const { listEventTypes, mutate, waitForReadyNodes } = createApiHelpers(() => replica);

const splitWords = (line: string) => [...line.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word);
const quorate = (line: string) =>
  runCommand(['--socket', join(replica.dataDir, 's'), ...splitWords(line)], { now: Date.now });
const run = async (line: string): Promise<string> => {
  const { status, out, err } = await quorate(line);
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${err}`);
  return out;
};
const readJson = async (line: string) => JSON.parse(await run(`${line} -o json`));
const readUsed = async () => (await readJson('project get shop')).status.used;
const expectRejected = async (message: string, lines: readonly string[]): Promise<void> => {
  for (const line of lines) expect.soft((await quorate(line)).err.replace(/\s+/g, ' '), line).toContain(message);
};
const backUp = async (): Promise<string> => (await readJson('backup create web.shop --node n1 --no-verify')).id;
const listPoolFiles = () => readdirSync(join(replica.poolsDir, 'team'));
const writeFile = (name: string, content: string | Buffer): string => {
  writeFileSync(join(replica.dataDir, name), content);
  return join(replica.dataDir, name);
};

describe.skipIf(installedQemu === null || installedRestic === null)('a project', () => {
  beforeAll(async () => {
    replica = await createLocalReplica(ADDRESS, 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, workers: { backup: { retention: 1 } } });
    await waitForReadyNodes(1);
    const token = CreateApiTokenOutputSchema.parse(
      await mutate('access.tokens.create', { name: 'ci', role: 'operator' }),
    );
    headers = { authorization: `Bearer ${token.plaintext}` };
    mkdirSync(join(replica.poolsDir, 'team'));
    await run(`storage create team --node n1 --path ${join(replica.poolsDir, 'team')}`);
  }, 100_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
  });

  it('must exist before anything is created in it', async () => {
    await expectRejected('project shop does not exist', [
      `vm create web.shop ${TINY}`,
      'network create back.shop',
      'network security-group create db.shop --all-vms --inbound none',
      'network load-balancer create www.shop --port 80 --selector app=web',
      'backup policy create nightly.shop --selector app=web --cron "0 3 * * *" --node n1',
      `image create base@shop --url https://example.com/base.img --sha256 ${'a'.repeat(64)}`,
    ]);
    expect(await run('project create shop')).toMatch(/pools +local\nBridge networks +none\n.*\nPublished ports +none/);
    await expectRejected('already exists', ['project create shop', 'project create default']);
  });

  it('warns about pools and bridge networks that do not exist', async () => {
    expect((await quorate('project set shop --pools local,team,taem --bridges default')).err).toBe(
      'Warning: The project may use storage pool taem, which does not exist yet.\n' +
        'Warning: The project may use bridge network default, which does not exist yet.\n',
    );
    expect(await quorate('project set shop --pools all --bridges none')).toMatchObject({ status: 0, err: '' });
  });

  it('uses only its pools, and defaults to the first of them', async () => {
    await run('project set shop --pools team');
    await run(`vm create web.shop ${TINY} --data-disk 2M --network none`);
    backupId = await backUp();
    await expectRejected('not allowed to use storage pool local', [
      `vm create db.shop ${TINY} --pool local`,
      `vm create db.shop ${TINY} --data-disk 1M,local`,
      'vm disk create web.shop 1M --pool local',
      'vm migrate web.shop --pool local',
      'backup create web.shop --node n1 --pool local',
      `backup copy ${backupId} --node n1 --pool local`,
      `restore ${backupId} --name db.shop --pool local`,
      'backup policy create nightly.shop --selector app=web --cron "0 3 * * *" --node n1 --pool local',
      `image create base@shop --url https://example.com/base.img --sha256 ${'a'.repeat(64)} --pool local`,
    ]);
  });

  it('uses only its bridges and VLAN tags', async () => {
    await run('network create lan --bridge br-test');
    await expectRejected('not allowed to use bridge network lan', ['vm set web.shop --network lan']);
    expect(await quorate('project set shop --bridges lan --vlans 10')).toMatchObject({ status: 0, err: '' });
    await expectRejected('not allowed to use VLAN tag 11', ['vm set web.shop --network lan,vlan=11']);
    await expectRejected('not allowed to use VLAN tag 11', [
      'vm set web.shop --network lan,trunks=10-4094,trunks=10',
      'vm nic add web.shop lan --vlan 10 --trunks 10,11',
    ]);
  });

  it('keeps the options of a load balancer until they are turned off', async () => {
    const check = '--check-path /primary --check-port 8008 --check-tls on --close-connections on';
    await run(`network load-balancer create sql.shop --port 5432 --selector app=sql ${check}`);
    expect(await run('network load-balancer set sql.shop --proxy-protocol on')).toMatch(
      /HTTPS GET \/primary on port 8008 every 2 s, closes connections on failure\nPROXY protocol +v2/,
    );
    const { spec } = await readJson('network load-balancer set sql.shop --check-port none --check-tls off');
    expect(spec.healthCheck).toEqual({ httpPath: '/primary', intervalSeconds: 2, closeConnections: true });
    await run('network load-balancer delete sql.shop --yes');
  });

  it('publishes only its ports', async () => {
    const key = writeFile('key.pub', `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)} ada`);
    expect(await run(`vm create db.shop ${TINY} --ssh-key ${key}`)).toMatch(/quorate ssh db\S*\n$/);
    await expectRejected('no free port that the project may publish', [`vm create app.shop ${TINY} --forward-ssh`]);
    await run('project set shop --ports 23457');
    expect(await run(`vm create private.shop ${TINY} --ssh-key ${key}`)).not.toContain('ssh -p');
    await run('vm delete private.shop --yes');
    expect(await run(`vm create app.shop ${TINY} --ssh-key ${key} --forward-ssh`)).toContain('ssh -p 23457');
    await expectRejected('not allowed to publish port 23458', [
      `vm create mail.shop ${TINY} --forward 23458:25`,
      'vm set db.shop --forward 23458:25',
      'network load-balancer create www.shop --port 80 --selector app=web --publish 23458',
    ]);
    for (const name of ['db', 'app']) await run(`vm delete ${name}.shop --yes`);
  });

  it('exceeds its disk quota on no path, and leaves no data behind', async () => {
    await run('vm disk detach web.shop 1');
    expect(await readUsed()).toMatchObject({ vms: 1, diskBytes: 4 * MIB });
    await run('vm disk delete web.shop 1 --yes');
    await run('project set shop --disk 3M');
    const image = writeFile('base.raw', randomBytes(2 * MIB));
    await buildOva(`${image}.ova`, { disks: [{ image }], memoryMib: 32 });
    const files = listPoolFiles();
    await expectRejected('project shop would exceed its disk space quota', [
      `vm create db.shop ${TINY}`,
      `vm import ${image}.ova --name db.shop`,
      'vm clone web.shop db.shop',
      'vm resize web.shop 4M',
      'vm disk create web.shop 2M',
      `restore ${backupId} --name db.shop`,
      `restore ${backupId} --in-place --yes`,
      `image create base@shop --file ${image} --format raw`,
    ]);
    expect(listPoolFiles()).toEqual(files);
    expect(await run('project list')).toMatch(/shop .* 2(\.0)? MiB of 3(\.0)? MiB/);
    const metrics = await (await fetch(`http://${ADDRESS}:8080/metrics`, { headers })).text();
    expect.soft(metrics).toContain(`quorate_project_quota_used{project="shop",resource="disk_bytes"} ${2 * MIB}`);
    expect.soft(metrics).toContain(`quorate_project_quota_limit{project="shop",resource="disk_bytes"} ${3 * MIB}`);
    expect.soft(metrics).toContain('quorate_project_budget_limit{project="shop",budget="resourcesPerKind"} 25');

    await run('project set shop --disk 16M');
    await run(`restore ${backupId} --in-place --yes --copy-first`);
    await run('vm resize web.shop 4M');
    await run('vm disk create web.shop 2M');
    await run(`image create base@shop --file ${image} --format raw`);
    expect((await readUsed()).diskBytes).toBe(8 * MIB + (await readJson('image show base@shop')).status.sizeBytes);
    await run('image delete base@shop --yes');
  }, 120_000);

  it('keeps a base image that has clones when an import exceeds the quota', async () => {
    // The file is compressed, so the quota is exceeded only when the import ends.
    const compressed = writeFile('base.raw.gz', gzipSync(Buffer.alloc(2 * MIB, 1)));
    const create = `image create base@shop --file ${compressed} --format raw`;
    const files = listPoolFiles();
    await run(create);
    const name = listPoolFiles().find((file) => !files.includes(file)) ?? '';
    const base = join(replica.poolsDir, 'team', name);
    const clone = join(replica.poolsDir, 'team', 'clone.qcow2');
    // A cluster restore leaves such files: a base image and its clone, without a record of either.
    const content = readFileSync(base);
    await run('image delete base@shop --yes');
    writeFileSync(base, content);
    execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', '-b', name, '-F', 'raw', clone]);
    await run('project set shop --disk 9M');
    await expectRejected('project shop would exceed its disk space quota', [create]);
    expect(listPoolFiles()).toContain(name);
    rmSync(clone);
    await expectRejected('project shop would exceed its disk space quota', [create]);
    expect(listPoolFiles()).toEqual(files);
    await run('project set shop --disk 16M');
  }, 120_000);

  it('counts the former memory of a downsized VM until the VM restarts', async () => {
    await run('project set shop --memory 16M');
    await run('vm start web.shop');
    await run('vm set web.shop --memory 16M');
    await run('vm set web.shop --start-order 5');
    expect(await readUsed()).toMatchObject({ memoryBytes: 32 * MIB });
    await run('vm stop web.shop --force');
    await run('vm start web.shop');
    expect(await readUsed()).toMatchObject({ memoryBytes: 16 * MIB });
    await expectRejected('would exceed its memory quota', ['vm set web.shop --memory 32M']);
    await run('vm stop web.shop --force');
  });

  it('keeps the data of a protected VM', async () => {
    await run('vm set web.shop --deletion-protection');
    await run('vm disk detach web.shop 1');
    await expectRejected('VM_PROTECTED', [
      'vm delete web.shop',
      'vm disk delete web.shop 1 --yes',
      `restore ${backupId} --in-place --yes`,
    ]);
    await expect(mutate('vms.delete', { name: 'web.shop', confirm: 'web.shop' })).rejects.toThrow('VM_PROTECTED');
    await run('vm set web.shop --no-deletion-protection');
  });

  it('lets only an administrator delete a backup before its retention ends', async () => {
    await run('project set shop --backup-retention-days 0');
    const unlockedId = await backUp();
    await run('vm delete web.shop --yes');
    expect(await run(`backup show ${backupId}`)).toContain('Retained until');
    const deleteAsOperator = async (id: string) =>
      (
        await fetch(`http://${ADDRESS}:8080/v1/vm-backups/${id}?confirm=web.shop`, { method: 'DELETE', headers })
      ).text();
    expect(await deleteAsOperator(backupId)).toContain('BACKUP_RETAINED');
    await run(`job wait ${JSON.parse(await deleteAsOperator(unlockedId)).jobId}`);
    const job = { kind: 'vm.backup-delete', payload: { id: backupId } };
    await expect(mutate('jobs.enqueue', job)).rejects.toThrow('quorate backup delete');
  });

  it("cannot use up the cluster's limit on security groups", async () => {
    await run('project create greedy --budget resourcesPerKind=2');
    const spec = { selector: '', inbound: [], outbound: null };
    const create = (name: string) => mutate('securityGroups.create', { metadata: { name }, spec });
    for (let index = 0; index < 2; index += 1) await create(`group${index}.greedy`);
    await expect(create('last.greedy')).rejects.toThrow('budget for resources of each kind');
    await create('last');
    expect(await run('project show greedy')).toMatch(/resourcesPerKind +2 of 2 \(changed\)/);
    expect(await run('project set greedy --budget resourcesPerKind=default')).toMatch(/resourcesPerKind +2 of 25\n/);
    await create('last.greedy');
  });

  it('is deleted only without resources and backups', async () => {
    await expectRejected(`still contains VM backups (${backupId})`, ['project delete shop --yes']);
    expect(await run(`backup delete ${backupId} --yes`)).toContain('It can be undeleted until');
    await expectRejected('deleted VM backups in their recovery period', ['project delete shop --yes']);
    const { backups: deleted } = await readJson('backup list --deleted');
    const { recoverableUntil } = deleted.find(({ id }: { id: string }) => id === backupId);
    await expectRejected(`The last period ends at ${recoverableUntil}.`, ['project delete shop --yes']);
    await run(`backup delete --undo ${backupId}`);
    await run(`backup delete ${backupId} --yes`);
    const purgeOverNetwork = await fetch(`http://${ADDRESS}:8080/trpc/vmBackups.purge`, {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
      body: JSON.stringify({ id: backupId }),
    });
    expect(await purgeOverNetwork.text()).toContain('only on the admin socket');
    for (const { id } of (await readJson('backup list --deleted')).backups) await mutate('vmBackups.purge', { id });
    await run('project delete shop --yes');
    await expectRejected('cannot be deleted', ['project delete default --yes']);
    expect(new Set(await listEventTypes('shop'))).toEqual(
      new Set(['project.created', 'project.changed', 'project.deleted']),
    );
  });
});
