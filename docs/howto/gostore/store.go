// A small key-value store on Raft, for docs/reference/facts.md.
//
//	store ID HOST:PORT...    (the members in the order of their ids, which begin at 1)
//
// Clients speak HTTP to the leader, and nodes speak UDP at the same port. With BUG=yes, a node does not save its vote.
package main

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"io"
	"log"
	"math/rand"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"
)

const (
	heartbeat = 100 * time.Millisecond
	election  = 500 * time.Millisecond
	batch     = 32
)

// An entry without a value is a read.
type entry struct {
	Term       int
	Key, Value string
}

// The state that survives a restart. Vote is 0 for none, and Log[0] is a placeholder.
type state struct {
	Term, Vote int
	Log        []entry
}

// Index and LogTerm name the last entry of a candidate, or the entry before Entries.
type message struct {
	Kind                               string
	From, Term, Index, LogTerm, Commit int
	Entries                            []entry
}

type node struct {
	sync.Mutex
	state
	id, commit    int
	members       map[int]net.Addr
	socket        net.PacketConn
	deadline      time.Time
	leads         bool
	votes         map[int]bool // nil unless it is a candidate
	next, matched map[int]int
	values        map[string]string
	waiting       map[int]chan string // by index
}

var facts, _ = os.OpenFile(os.Getenv("SCHISM_FACTS"), os.O_WRONLY|os.O_APPEND, 0)

type fact map[string]any

func report(f fact) {
	if facts != nil {
		check(json.NewEncoder(facts).Encode(f))
	}
}

func (n *node) reportEntry(name string, index int) {
	e := n.Log[index]
	f := fact{"fact": name, "index": index, "term": e.Term, "digest": e.Key + "=" + e.Value}
	if e.Value != "" {
		f["request"] = "put " + e.Key + " " + e.Value
	}
	report(f)
}

func (n *node) reportTerm() {
	log.Printf("is in term %d with vote %d", n.Term, n.Vote)
	f := fact{"fact": "term", "term": n.Term, "vote": nil}
	if n.Vote != 0 {
		f["vote"] = n.Vote
	}
	report(f)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func syncFile(name string) {
	file, err := os.Open(name)
	check(err)
	check(file.Sync())
	check(file.Close())
}

func (n *node) save() {
	saved := n.state
	if os.Getenv("BUG") == "yes" {
		saved.Vote = 0
	}
	var data bytes.Buffer
	check(gob.NewEncoder(&data).Encode(saved))
	check(os.WriteFile("state.tmp", data.Bytes(), 0o644))
	syncFile("state.tmp")
	check(os.Rename("state.tmp", "state"))
	syncFile(".")
}

func (n *node) load() {
	n.Log = []entry{{}}
	if data, err := os.ReadFile("state"); !os.IsNotExist(err) {
		check(err)
		check(gob.NewDecoder(bytes.NewReader(data)).Decode(&n.state))
		syncFile(".") // A crash can have come before this sync in save.
	}
	report(fact{"fact": "exact"})
	report(fact{"fact": "booted", "applied": 0, "last": n.last()})
	for index := 1; index <= n.last(); index++ {
		n.reportEntry("appended", index)
	}
	n.reportTerm()
	var voters []int
	for id := 1; id <= len(n.members); id++ {
		voters = append(voters, id)
	}
	report(fact{"fact": "configured", "index": 0, "voters": voters})
}

func (n *node) last() int { return len(n.Log) - 1 }

func (n *node) setTerm(term, vote int) {
	n.Term, n.Vote, n.leads, n.votes = term, vote, false, nil
	n.waiting = map[int]chan string{}
	n.save()
	n.reportTerm()
}

// write replaces the log from this index on.
func (n *node) write(index int, entries ...entry) {
	n.Log = append(n.Log[:index], entries...)
	n.save()
	for ; index <= n.last(); index++ {
		n.reportEntry("appended", index)
	}
}

func (n *node) commitTo(index int) {
	for n.commit < index {
		n.commit++
		report(fact{"fact": "committed", "index": n.commit})
		e := n.Log[n.commit]
		if e.Value != "" {
			n.values[e.Key] = e.Value
		}
		n.reportEntry("applied", n.commit)
		if answer, ok := n.waiting[n.commit]; ok {
			answer <- n.values[e.Key]
		}
	}
}

func (n *node) send(to int, m message) {
	m.From, m.Term = n.id, n.Term
	data, _ := json.Marshal(m)
	n.socket.WriteTo(data, n.members[to]) // Raft survives the loss of a message.
}

func (n *node) replicate() {
	for peer, next := range n.next {
		entries := n.Log[next:]
		if len(entries) > batch {
			entries = entries[:batch]
		}
		n.send(peer, message{Kind: "append", Index: next - 1, LogTerm: n.Log[next-1].Term, Commit: n.commit, Entries: entries})
	}
}

func (n *node) postponeElection() {
	n.deadline = time.Now().Add(election + time.Duration(rand.Int63n(int64(election))))
}

func (n *node) tick() {
	if n.leads {
		n.replicate()
		n.postponeElection()
	} else if time.Now().After(n.deadline) {
		n.postponeElection()
		n.setTerm(n.Term+1, n.id)
		n.votes = map[int]bool{}
		for peer := range n.members {
			n.send(peer, message{Kind: "ask", Index: n.last(), LogTerm: n.Log[n.last()].Term})
		}
	}
}

func (n *node) lead() {
	log.Printf("became leader at term %d", n.Term)
	report(fact{"fact": "elected", "term": n.Term})
	n.leads, n.votes, n.next, n.matched = true, nil, map[int]int{}, map[int]int{}
	for peer := range n.members {
		n.next[peer] = n.last() + 1
	}
	n.write(n.last()+1, entry{Term: n.Term})
	n.replicate()
}

// A node also sends its requests to itself, so its own vote and copy count like any other.
func (n *node) receive(m message) {
	if m.Term > n.Term {
		n.setTerm(m.Term, 0)
	}
	switch {
	case m.Term < n.Term:
		n.send(m.From, message{Kind: "stale"})
	case m.Kind == "ask":
		own := n.Log[n.last()].Term
		upToDate := m.LogTerm > own || m.LogTerm == own && m.Index >= n.last()
		if n.Vote == 0 && upToDate {
			n.setTerm(n.Term, m.From)
			n.postponeElection()
		}
		if n.Vote == m.From {
			n.send(m.From, message{Kind: "vote"})
		}
	case m.Kind == "vote" && n.votes != nil:
		log.Printf("got the vote of %d in term %d", m.From, n.Term)
		n.votes[m.From] = true
		if len(n.votes) > len(n.members)/2 {
			n.lead()
		}
	case m.Kind == "append":
		n.onAppend(m)
	case m.Kind == "rejected" && n.leads:
		n.next[m.From] = m.Index + 1
	case m.Kind == "accepted" && n.leads && m.Index > n.matched[m.From]:
		n.onAccepted(m)
	}
}

func (n *node) onAppend(m message) {
	n.postponeElection()
	if m.Index > n.last() || n.Log[m.Index].Term != m.LogTerm {
		n.send(m.From, message{Kind: "rejected", Index: n.commit})
		return
	}
	for i, e := range m.Entries {
		if index := m.Index + 1 + i; index > n.last() || n.Log[index].Term != e.Term {
			n.write(index, m.Entries[i:]...)
			break
		}
	}
	matched := m.Index + len(m.Entries)
	if m.Commit <= matched {
		n.commitTo(m.Commit)
	}
	n.send(m.From, message{Kind: "accepted", Index: matched})
}

func (n *node) onAccepted(m message) {
	n.matched[m.From], n.next[m.From] = m.Index, m.Index+1
	copies := 0
	for _, matched := range n.matched {
		if matched >= m.Index {
			copies++
		}
	}
	if copies > len(n.members)/2 && n.Log[m.Index].Term == n.Term {
		n.commitTo(m.Index)
	}
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(r.Body)
	n.Lock()
	if err != nil || !n.leads {
		n.Unlock()
		w.WriteHeader(http.StatusMisdirectedRequest)
		return
	}
	answer := make(chan string, 1)
	n.waiting[n.last()+1] = answer
	n.write(n.last()+1, entry{n.Term, r.URL.Path[1:], string(value)})
	n.replicate()
	n.Unlock()
	select {
	case value := <-answer:
		io.WriteString(w, value)
	case <-time.After(time.Second):
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

func main() {
	id, err := strconv.Atoi(os.Args[1])
	check(err)
	n := &node{id: id, members: map[int]net.Addr{}, values: map[string]string{}}
	for i, member := range os.Args[2:] {
		n.members[i+1], err = net.ResolveUDPAddr("udp", member)
		check(err)
	}
	address := n.members[id].String()
	n.socket, err = net.ListenPacket("udp", address)
	check(err)
	rand.Seed(time.Now().UnixNano() + int64(id))
	n.load()
	n.postponeElection()
	go func() { check(http.ListenAndServe(address, n)) }()
	go func() {
		for range time.Tick(heartbeat) {
			n.Lock()
			n.tick()
			n.Unlock()
		}
	}()
	data := make([]byte, 1<<16)
	for {
		var m message
		if size, _, err := n.socket.ReadFrom(data); err == nil && json.Unmarshal(data[:size], &m) == nil {
			n.Lock()
			n.receive(m)
			n.Unlock()
		}
	}
}
