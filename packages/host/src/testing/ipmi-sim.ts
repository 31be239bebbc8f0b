/** Runs OpenIPMI's `ipmi_sim`, a real IPMI server, for tests. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { exec } from '@quorate/kit/exec';

export const IPMI_SIM_LOGIN = { username: 'admin', password: 'test;secret-1' };

type IpmiSimOptions = {
  /** A directory for the configuration and the state. */
  readonly dir: string;
  readonly address: string;
  readonly port: number;
  /** The system UUID that the BMC reports. */
  readonly uuid: string;
  /** A command line. It gets `get power` and prints `power:1` or `power:0`, or it gets `set power 1` or `0`. */
  readonly chassisControl: string;
  /** The command that enters a network namespace without a fork, such as `nsenter --net=…`. */
  readonly enter?: readonly string[];
};

/** Starts the BMC, and waits until it accepts `IPMI_SIM_LOGIN`. Throws if it does not. */
export const startIpmiSim = async ({ dir, address, port, uuid, chassisControl, enter = [] }: IpmiSimOptions) => {
  const { username, password } = IPMI_SIM_LOGIN;
  const config = [
    ...['name "bmc"', 'set_working_mc 0x20', 'startlan 1', `addr ${address} ${port}`, 'priv_limit admin'],
    ...['user', 'operator', 'admin'].map((level) => `allowed_auths_${level} md5`),
    ...[`guid ${uuid.replaceAll('-', '')}`, 'endlan', `chassis_control "${chassisControl}"`],
    `user 2 true "${username}" "${password}" admin 10 md5`,
  ];
  const commands = ['mc_setbmc 0x20', 'mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02', 'mc_enable 0x20'];
  await mkdir(dir, { recursive: true });
  await writeFile(join(dir, 'lan.conf'), `${config.join('\n')}\n`);
  await writeFile(join(dir, 'commands'), `${commands.join('\n')}\n`);
  const files = ['-c', join(dir, 'lan.conf'), '-f', join(dir, 'commands'), '-s', dir];
  const [program = '', ...args] = [...enter, 'ipmi_sim', ...files, '-n'];
  const child = spawn(program, args, { stdio: 'ignore' });
  const exited = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
  };
  const session = ['-I', 'lanplus', '-H', address, '-p', String(port), '-U', username, '-P', password, '-N', '1'];
  const [probe = '', ...probeArgs] = [...enter, 'ipmitool', ...session, '-C', '3', 'mc', 'info'];
  for (let attempt = 0; attempt < 3; attempt += 1)
    if ((await exec(probe, probeArgs, { timeoutMs: 60_000 })).code === 0) return { stop };
  await stop();
  throw new Error('ipmi_sim does not accept a login');
};
