import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { readHardwareIds, readPower } from '@quorate/host/bmc';
import { IPMI_SIM_LOGIN, startIpmiSim } from '@quorate/host/testing/ipmi-sim';
import { exec } from '@quorate/kit/exec';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { findExecutable } from '@quorate/qemu/probe';
import { describe, expect, it, onTestFinished } from 'vitest';
import { checkBmcContract } from './bmc';

const searchPath = `${testPath()}:/usr/sbin`;
const isInstalled = async (...programs: string[]) =>
  (await Promise.all(programs.map((program) => findExecutable(program, searchPath)))).every(Boolean);
const hasIpmi = await isInstalled('ipmi_sim', 'ipmitool', 'fence_ipmilan');
const hasRedfish = await isInstalled('sushy-emulator', 'fence_redfish', 'openssl');
const UUID = '27946b59-9e44-4fa7-8e91-f3527a1ef094';
const uuid = UUID.replaceAll('-', '');

const setUp = async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-contract-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  const call = { searchPath, signal: createTestPass(new AbortController().signal) };
  return { dir, call, server: { address: '127.0.0.1', port: randomInt(20_000, 30_000) } };
};

describe.skipIf(!hasIpmi)('ipmi_sim', { tags: ['extended'], timeout: 180_000 }, () => {
  it('keeps the contract of a BMC, and no password is in an argument of ipmitool', async () => {
    const { dir, call, server } = await setUp();
    const chassis = `cd ${dir}; if [ $1 = get ]; then echo power:$(cat power); else [ -e stuck ] || echo $3 >power; fi`;
    await writeFile(join(dir, 'chassis'), chassis);
    await writeFile(join(dir, 'power'), '1');
    const { stop } = await startIpmiSim({ dir, ...server, uuid: UUID, chassisControl: `sh ${dir}/chassis` });
    onTestFinished(stop);
    const login = { protocol: 'ipmi', ...server, insecure: false, ...IPMI_SIM_LOGIN } as const;
    // This agent runs the real one with an ipmitool that records its arguments. Without `-C 3`, each call would wait
    // six seconds for a list of cipher suites, which ipmi_sim never sends.
    const agent = `(cat; echo ipmitool_path=${dir}/ipmitool) | ${await findExecutable('fence_ipmilan', searchPath)} "$@"`;
    const recorder = `echo "$@" >>${dir}/arguments; exec ${await findExecutable('ipmitool', searchPath)} -C 3 "$@"`;
    await writeFile(join(dir, 'fence_ipmilan'), `#!/bin/sh\n${agent}\n`, { mode: 0o755 });
    await writeFile(join(dir, 'ipmitool'), `#!/bin/sh\n${recorder}\n`, { mode: 0o755 });

    const ignoreCommands = () => writeFile(join(dir, 'stuck'), '');
    await checkBmcContract({ searchPath: `${dir}:${searchPath}`, login, uuid, ignoreCommands });
    const recorded = await readFile(join(dir, 'arguments'), 'utf8');
    expect(recorded).toMatch(/raw 0x06.*chassis power off/s);
    expect(recorded).not.toContain(login.password);
    await stop();
    await expect(readPower(login, call)).rejects.toMatchObject({ code: 'BMC_FAILED' });
  });
});

describe.skipIf(!hasRedfish)('the Redfish emulator', { tags: ['extended'], timeout: 180_000 }, () => {
  it('keeps the contract of a BMC, if its certificate is accepted', async () => {
    const { dir, call, server } = await setUp();
    const keyOptions = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert';
    await exec('openssl', `req -x509 -subj /CN=bmc ${keyOptions}`.split(' '), { cwd: dir });
    await writeFile(join(dir, 'users'), 'admin:$2b$04$b2Ef7bedSEcqxKSldTP5PONFLzSt58C91uJ.HfW0C6H6ti34OsidK\n');
    const system = { uuid: UUID, name: 'fake', power_state: 'On', external_notifier: false, nics: [] };
    const settings = Object.entries({ AUTH_FILE: `${dir}/users`, STATE_DIR: dir, FAKE_SYSTEMS: [system] });
    const lines = settings.map(([key, value]) => `SUSHY_EMULATOR_${key} = ${JSON.stringify(value)}\n`);
    await writeFile(join(dir, 'config'), `false = False\n${lines.join('')}`);
    const args = `--fake --config ${dir}/config -i ${server.address} -p ${server.port} --ssl-certificate cert --ssl-key key`;
    const emulator = spawn('sushy-emulator', args.split(' '), { cwd: dir, env: { PATH: searchPath }, stdio: 'ignore' });
    const exited = once(emulator, 'exit');
    onTestFinished(async () => void (emulator.kill('SIGKILL') && (await exited)));
    const login = { protocol: 'redfish', ...server, insecure: true, username: 'admin', password: 'a "b" = c' } as const;
    await expect.poll(() => readHardwareIds(login, [], call), { timeout: 60_000, interval: 500 }).toHaveLength(1);

    const strict = { ...login, insecure: false };
    await expect(readHardwareIds(strict, [], call)).rejects.toThrow('is not trusted');
    await expect(readPower(strict, call)).rejects.toThrow('CERTIFICATE_VERIFY_FAILED');
    await checkBmcContract({ searchPath, login, uuid });
  });
});
