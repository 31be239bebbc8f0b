// Implements `quorate network set`, which changes the settings of a network in place.

import { networkKind } from '@quorate/core/api/networks';
import { AppError } from '@quorate/core/errors/app-error';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, parseWholeNumber, printResult } from './command';
import { updateResource } from './resource-requests';

type SetOptions = Partial<Readonly<Record<'dns' | 'searchDomains' | 'mtu' | 'gateway' | 'range', string>>>;

const EFFECTS = {
  overlay:
    'DNS servers outside the network apply immediately. Guests receive the other settings when they renew their DHCP leases, and a larger MTU after "quorate vm reboot".',
  bridge: 'A VM receives the settings at its next "quorate vm start" or "quorate vm reboot".',
};

/** Parses the value of `--range`. The API's schema validates the result. */
export const parseAddressRange = (text: string) => {
  const [first = '', ...last] = text.split('-');
  return { first, last: last.join('-') };
};

/** Returns undefined if the option is missing, and null for "none". */
const parseOrNone = <T>(text: string | undefined, parse: (text: string) => T): T | null | undefined => {
  if (text === undefined) return undefined;
  return text === 'none' ? null : parse(text);
};
const parseList = (text: string | undefined) => (text === 'none' ? [] : text?.split(','));

export const networkSetCommand: CommandFactory = (run) =>
  defineCommand('set', 'Change the DNS servers, search domains, MTU, gateway or address range of a network.', [
    'quorate network set default --dns 192.168.7.1,192.168.7.2 --search-domains corp.example',
    'quorate network set default --dns none',
    'quorate network set office --mtu 1400',
  ])
    .argument('<network>', 'name of the network')
    .option('--dns <addresses>', 'comma-separated DNS servers in the order of preference, or "none"')
    .option('--search-domains <domains>', 'comma-separated DNS search domains, or "none"')
    .option('--mtu <bytes>', 'MTU of the guests, or "none" for the default')
    .option('--gateway <address>', 'default gateway of a bridge network with a subnet, or "none"')
    .option('--range <first-last>', 'range of IP addresses to assign to new NICs, or "none"')
    .action(
      run(async (session, { dns, searchDomains, mtu, gateway, range }: SetOptions, [name = '']) => {
        const spec = {
          dns: parseList(dns),
          searchDomains: parseList(searchDomains),
          mtu: parseOrNone(mtu, (text) => parseWholeNumber('--mtu', text)),
          gateway: parseOrNone(gateway, String),
          range: parseOrNone(range, parseAddressRange),
        };
        if (Object.values(spec).every((value) => value === undefined))
          throw new AppError('INVALID_INPUT', {
            message: 'no changes were specified',
            hint: 'Run "quorate network set --help" to list the options.',
          });
        const network = await updateResource(session, networkKind, { name, spec });
        printResult(session, network, () => `Updated network ${name}. ${EFFECTS[network.spec.type]}\n`);
      }),
    );
