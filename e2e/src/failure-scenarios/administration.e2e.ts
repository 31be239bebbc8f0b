import { describeTopic } from './describe-topic';
import { administration } from './topics/administration';

describeTopic(administration);
