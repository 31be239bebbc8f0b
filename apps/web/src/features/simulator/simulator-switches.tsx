import { Switch } from '../../ui/switch';
import { linksOf } from './draw-simulation';
import { type ChangeScenario, type Scenario, type Simulated, toggleDown, toggleLink } from './scenario';

type SimulatorSwitchesProps = {
  readonly simulated: Simulated;
  readonly scenario: Scenario;
  readonly onChange: ChangeScenario;
};

/** Everything that can be turned down, as switches: what the drawing does, for the keyboard and for screen readers. */
export const SimulatorSwitches = ({ simulated, scenario, onChange }: SimulatorSwitchesProps) => {
  const links = linksOf(simulated, scenario);
  return (
    <div className="flex flex-col gap-5">
      <fieldset>
        <legend className="mb-1 px-2 text-xs font-medium text-faint">Replicas</legend>
        <div className="grid grid-cols-2 gap-x-2 xl:grid-cols-1 2xl:grid-cols-2">
          {simulated.members.map((member) => (
            <Switch
              key={member.id}
              checked={member.up && !scenario.down.includes(member.id)}
              disabledReason={member.up ? null : 'currently down'}
              onChange={() => onChange((now) => toggleDown(now, member.id))}
            >
              {member.name}
              {member.role !== 'voter' && <span className="text-xs text-faint"> {member.role}</span>}
            </Switch>
          ))}
        </div>
      </fieldset>
      {links.length > 0 && (
        <fieldset>
          <legend className="mb-1 px-2 text-xs font-medium text-faint">Network links</legend>
          <div className="grid max-h-80 grid-cols-1 gap-x-2 overflow-y-auto sm:grid-cols-2 xl:grid-cols-1">
            {links.map(({ from, to, pair, isCutNow, isCutHere }) => (
              <Switch
                key={pair.join('-')}
                checked={!isCutNow && !isCutHere}
                disabledReason={isCutNow ? 'currently down' : null}
                onChange={() => onChange((now) => toggleLink(now, pair))}
              >
                {from.name} – {to.name}
              </Switch>
            ))}
          </div>
        </fieldset>
      )}
    </div>
  );
};
