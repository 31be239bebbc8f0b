import { runOn } from '../cluster/api';
import { Host } from '../kernel/host';
import { BMC_LOGIN, getBmc, installBmc } from '../models/bmc';
import { scenario } from '../scenario';
import { checkBmcContract } from './bmc';

scenario('the model of a BMC keeps its contract', async () => {
  const host = new Host('host', '10.0.0.1');
  const target = new Host('target', '10.0.0.2');
  for (const server of [host, target]) {
    installBmc(server);
    server.powerOn();
  }
  const bmc = getBmc(target);
  const login = { protocol: 'ipmi', address: bmc.address, port: 623, insecure: false, ...BMC_LOGIN } as const;
  const ignoreCommands = () => Object.assign(bmc, { behavior: 'ignores' });
  await runOn(host, () => checkBmcContract({ searchPath: '/usr/bin', login, uuid: bmc.uuid, ignoreCommands }));
});
