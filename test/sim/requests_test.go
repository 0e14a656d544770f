// SPDX-License-Identifier: Apache-2.0

package sim

// ask carries a request to the broker and its answer back, as often as it takes: what
// meets no broker is sent again, and so is what gets no answer. serve runs at the
// broker; what it replies with runs in the process.
func (p *process) ask(serve func(reply func(then func()))) { p.send(serve, func() { p.ask(serve) }) }

// send is ask, with what is to be done when the answer is lost.
func (p *process) send(serve func(reply func(then func())), lost func()) {
	w := p.w
	w.after(w.between(1, 15), func() {
		if w.away || p.cut > w.now {
			w.after(w.between(50, 150), func() {
				if p.alive {
					p.send(serve, lost)
				}
			})
			return
		}
		outages := w.outages
		serve(func(then func()) {
			w.after(w.between(1, 15), func() {
				switch {
				case !p.alive:
				case w.outages != outages || p.cut > w.now:
					lost()
				default:
					then()
				}
			})
		})
	})
}

// parked sends a request that the coordinator answers when it will, again after each
// outage. Of several answers the first counts.
func (p *process) parked(serve func(answer func(joinAnswer)), then func(joinAnswer)) {
	answered, tries := false, 0
	var send func()
	send = func() {
		tries++
		try := tries
		resend := func() {
			if tries == try && !answered {
				send()
			}
		}
		p.send(func(reply func(func())) {
			outages := p.w.outages
			serve(func(a joinAnswer) {
				reply(func() {
					if !answered {
						answered = true
						then(a)
					}
				})
			})
			p.again(outages, func() bool { return answered || tries != try }, resend)
		}, resend)
	}
	send()
}

// again sends once more what was not answered before an outage.
func (p *process) again(outages int, over func() bool, send func()) {
	p.w.after(500, func() {
		switch {
		case over() || !p.alive:
		case p.w.outages != outages:
			send()
		default:
			p.again(outages, over, send)
		}
	})
}
