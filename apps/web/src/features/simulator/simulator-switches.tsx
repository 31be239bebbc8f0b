import { Switch } from '../../ui/switch';
import { listLinks } from './draw-simulation';
import { type ChangeScenario, type Scenario, type SimulationResult, toggleDown, toggleLink } from './scenario';

type SimulatorSwitchesProps = {
  readonly simulated: SimulationResult;
  readonly scenario: Scenario;
  readonly onChange: ChangeScenario;
};

/**
 * A switch for each replica and link. The switches do the same as clicking the drawing, and work with a keyboard or a
 * screen reader.
 */
export const SimulatorSwitches = ({ simulated, scenario, onChange }: SimulatorSwitchesProps) => {
  const links = listLinks(simulated, scenario);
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
              onChange={() => onChange((current) => toggleDown(current, member.id))}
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
            {links.map(({ from, to, pair, isCutNow, isCutInScenario }) => (
              <Switch
                key={pair.join('-')}
                checked={!isCutNow && !isCutInScenario}
                disabledReason={isCutNow ? 'currently down' : null}
                onChange={() => onChange((current) => toggleLink(current, pair))}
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
