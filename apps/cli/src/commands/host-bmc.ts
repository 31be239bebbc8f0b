// Implements `quorate host bmc` and `quorate host power`.

import {
  BMC_PROTOCOLS,
  type Bmc,
  type BmcProtocol,
  BmcSchema,
  HostBmcSchema,
  HostPowerSchema,
  PlanPowerInputSchema,
  type PowerAction,
  PowerPlanSchema,
  SetBmcInputSchema,
} from '@quorate/core/api/host-bmc';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { AppError } from '@quorate/core/errors/app-error';
import { formatAddress } from '@quorate/core/text/address';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Argument, Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTimestamp } from '../view/format';
import { formatKeyValues } from '../view/table';
import {
  confirm,
  defineCommand,
  defineCommandGroup,
  parseWholeNumber,
  printResult,
  promptForSecret,
  readSecretLines,
  validateInput,
} from './command';
import { defineDeleteCommand, defineShowCommand } from './declared-commands';
import { followOperation, NO_WAIT_OPERATION, requestTask } from './follow-operation';
import { YES_OPTION } from './vm-task';

type SetOptions = Partial<Record<'address' | 'port' | 'username' | 'insecure' | 'autoPowerCycle', string>> &
  Partial<Record<'passwordStdin' | 'allowUnverified', boolean>> & { readonly protocol?: BmcProtocol };
type PowerOptions = Partial<Record<'yes' | 'force' | 'wait', boolean>>;

const HOST_ARGUMENT = ['<host>', 'name of the host'] as const;

const formatBmc = (bmc: Bmc, { terminal }: Session): string =>
  formatKeyValues([
    ['Host', bmc.name],
    ['Protocol', `${BMC_PROTOCOLS[bmc.protocol].label}${bmc.insecure ? ', with any certificate' : ''}`],
    ['Address', formatAddress({ host: bmc.address, port: bmc.port })],
    ['Username', bmc.username],
    ['Identity', bmc.isVerified ? 'verified' : 'not verified, so the BMC may belong to another server'],
    ['Automatic power cycle', bmc.autoPowerCycle ? 'on' : 'off'],
    ['Last test', formatTimestamp(bmc.checkedAt, terminal.now())],
    ['Result', sanitizeLine(bmc.problem ?? 'passed')],
  ]);

const toSwitch = (value: string | undefined) => (value === undefined ? undefined : value === 'on');

const setBmc = async (session: Session, options: SetOptions, [name = '']: readonly string[]): Promise<void> => {
  const { protocol, address, username, allowUnverified } = options;
  const port = options.port === undefined ? undefined : parseWholeNumber('--port', options.port);
  const connection = { protocol, address, port, username, insecure: toSwitch(options.insecure) };
  const changes = { name, ...connection, allowUnverified, autoPowerCycle: toSwitch(options.autoPowerCycle) };
  validateInput(SetBmcInputSchema, changes);
  const readPassword = async () => {
    if (options.passwordStdin) return (await readSecretLines(session, ['password']))[0];
    const isSwitchOnly = options.autoPowerCycle && Object.values(connection).every((value) => value === undefined);
    return isSwitchOnly ? undefined : promptForSecret(session, 'BMC password: ', 'Use --password-stdin.');
  };
  const input = validateInput(SetBmcInputSchema, { ...changes, password: await readPassword() }, 'host bmc set');
  const bmc = await (await session.connect()).request(BmcSchema, (api, call) => api.hostBmcs.set.mutate(input, call));
  printResult(session, bmc, () => formatBmc(bmc, session));
};

const setCommand: CommandFactory = (run) =>
  defineCommand(
    'set',
    'Add or change the BMC of a host. Quorate first tests it, and verifies that it is the right one.',
    [
      'quorate host bmc set n2 --protocol ipmi --address 10.0.9.12 --username quorate',
      'quorate host bmc set n2 --auto-power-cycle on',
    ],
  )
    .argument(...HOST_ARGUMENT)
    .addOption(new Option('--protocol <protocol>', 'protocol of the BMC').choices(Object.keys(BMC_PROTOCOLS)))
    .option('--address <address>', 'host name or IP address of the BMC')
    .option('--port <port>', 'port of the BMC (default: 623 for IPMI, 443 for Redfish)')
    .option('--username <name>', 'user of the BMC, with at least the role of an operator')
    .option('--password-stdin', 'read the password from standard input instead of prompting for it')
    .addOption(new Option('--insecure <state>', 'accept any TLS certificate with Redfish').choices(['on', 'off']))
    .option('--allow-unverified', 'accept a BMC that cannot be matched to the host, for manual control only')
    .addOption(new Option('--auto-power-cycle <state>', 'power-cycle the host when it hangs').choices(['on', 'off']))
    .action(run(setBmc));

const showCommand = defineShowCommand({
  description: 'Show the BMC of a host, and the result of its last test.',
  examples: ['quorate host bmc show n2'],
  argument: HOST_ARGUMENT,
  nameSchema: NamedHostSchema,
  output: HostBmcSchema,
  call: (api, { name }, call) => api.hostBmcs.get.query({ name }, call),
  format: ({ name, bmc }, session) => (bmc === null ? `${name} has no BMC.\n` : formatBmc(bmc, session)),
});

const testCommand: CommandFactory = (run) =>
  defineCommand('test', 'Test the login and the identity of the BMC of a host.', ['quorate host bmc test n2'])
    .argument(...HOST_ARGUMENT)
    .action(
      run(async (session, _: object, [name = '']) => {
        const input = validateInput(NamedHostSchema, { name }, 'host bmc test');
        const client = await session.connect();
        const bmc = await client.request(BmcSchema, (api, call) => api.hostBmcs.test.mutate(input, call));
        printResult(session, bmc, () => formatBmc(bmc, session));
        if (bmc.problem !== null) throw new AppError('BMC_FAILED', { message: sanitizeLine(bmc.problem) });
      }),
    );

const deleteCommand = defineDeleteCommand({
  description: "Delete the address and the login of a host's BMC.",
  examples: ['quorate host bmc delete n2'],
  argument: HOST_ARGUMENT,
  nameSchema: NamedHostSchema,
  output: HostBmcSchema,
  confirmation: ({ name }) => ({ operation: `deleting the BMC of ${name}`, action: 'delete the login of its BMC' }),
  call: (api, { name }, call) => api.hostBmcs.delete.mutate({ name }, call),
  format: ({ name }) => `Deleted the BMC of ${name}.\n`,
});

export const hostBmcCommand = defineCommandGroup('bmc', 'Manage the IPMI or Redfish login that controls a host.', [
  showCommand,
  setCommand,
  testCommand,
  deleteCommand,
]);

const power = async (session: Session, options: PowerOptions, [name = '', action]: readonly string[]) => {
  validateInput(NamedHostSchema, { name }, 'host power');
  const client = await session.connect();
  if (action === undefined) {
    const state = await client.request(HostPowerSchema, (api, call) => api.hostBmcs.getPower.query({ name }, call));
    return printResult(session, state, () => `${name} is ${state.power}.\n`);
  }
  const target = validateInput(PlanPowerInputSchema, { name, action: action as PowerAction }, 'host power');
  const { force = false } = options;
  const plan = await client.request(PowerPlanSchema, (api, call) => api.hostBmcs.planPower.query(target, call));
  // The server rejects a plan that is not possible, and names the reasons.
  const isPossible = plan.blockers.length === 0 && (force || plan.risks.length === 0);
  if (action !== 'on' && isPossible && !options.yes) {
    for (const risk of plan.risks) session.terminal.err(`${sanitizeLine(risk)}\n`);
    const phrases = { operation: `cutting the power of ${name}`, action: 'cut its power', pastParticiple: 'changed' };
    await confirm(session, { expected: name, ...phrases });
  }
  const task = await requestTask(session, (api, call) => api.hostBmcs.power.mutate({ ...target, force }, call));
  await followOperation(session, task, options);
};

export const hostPowerCommand: CommandFactory = (run) =>
  defineCommand('power', 'Show the power state of a host, or switch it through the BMC, without a shutdown.', [
    'quorate host power n2',
    'quorate host power n2 cycle',
  ])
    .argument(...HOST_ARGUMENT)
    .addArgument(new Argument('[action]', 'what to do').choices(['on', 'off', 'cycle']))
    .option('--force', 'cut the power although VMs run on the host, or another safety check has failed')
    .option(...NO_WAIT_OPERATION)
    .option(...YES_OPTION)
    .action(run(power));
